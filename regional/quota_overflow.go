package regional

import (
	"context"
	"slices"
)

// reserveOverflows links each quota to the charge of its overflow quota, which waits until it is needed.
func reserveOverflows(charges []charge) {
	for i := range charges {
		c := &charges[i]
		if c.Policy.Overflow == "" {
			continue
		}
		for j := range charges {
			to := &charges[j]
			if to.Policy.ID != c.Policy.Overflow || to.OtherAPIKey != c.OtherAPIKey || to.entry.Quota == nil || to.state == denied {
				continue
			}
			if to.coveredBy != nil {
				to = to.coveredBy
			}
			to.reserve()
			if c.state == pending && c.coveredBy == nil {
				c.overflow = to
				to.takeZoneOf(c)
			}
		}
	}
}

// moveToOverflows replaces the quotas that are used up with their overflow quotas, which are then
// taken with the other charges that fit.
func moveToOverflows(charges []*charge) {
	for _, c := range charges {
		if c.overflows() {
			c.spill()
			c.overflow.spare()
		}
	}
}

// denyWithOverflows denies the quotas whose overflow quota denied too. The request passes when either has room.
func denyWithOverflows(charges []*charge) {
	for _, c := range charges {
		if c.state == overflowed && c.overflow.state == denied {
			c.wait = min(c.wait, c.overflow.wait)
			if c.overflow.wait = c.wait; c.overflow.quota.noRoom {
				c.deny()
			}
		}
	}
}

// noteOverflows counts the costs of an admitted check in the quotas that they did not fit.
func (qs *quotaStages) noteOverflows(ctx context.Context, charges []*charge) {
	if !slices.ContainsFunc(charges, func(c *charge) bool { return c.state == overflowed }) {
		return
	}
	for _, c := range inState(charges, overflowed) {
		if q := c.entry.Quota; c.entry.Cost > 0 {
			qs.records.Corrector.Overflowed(ctx, q.Account, q.Terms, int64(c.entry.Cost))
		}
	}
}
