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
			if to.state, to.isOverflow = reserved, true; c.state == pending && c.coveredBy == nil {
				c.overflow = to
				to.takeZoneOf(c)
			}
		}
	}
}

// takeZoneOf has credits count their days as the quota does that overflows to them.
func (c *charge) takeZoneOf(allowance *charge) {
	if q := c.entry.Quota; q.Account.End.IsZero() {
		q.Terms.Zone = allowance.entry.Quota.Terms.Zone
	}
}

// overflows reports whether a charge was denied because its quota is used up, and has another to go to.
func (c *charge) overflows() bool {
	return c.state == denied && c.quota.noRoom && c.usableOverflow() != nil
}

// usableOverflow returns the charge that takes what this one cannot, or nil. Nothing overflows from a customer's cap.
func (c *charge) usableOverflow() *charge {
	if c.capped {
		return nil
	}
	return c.overflow
}

// moveToOverflows replaces such charges. Their overflow quotas are taken with the other charges that fit.
func moveToOverflows(charges []*charge) {
	for _, c := range charges {
		if c.overflows() {
			c.state, c.overflow.state = overflowed, fits
		}
	}
}

// denyWithOverflows denies the quotas whose overflow quota denied too. The request passes when either has room.
func denyWithOverflows(charges []*charge) {
	for _, c := range charges {
		if c.state == overflowed && c.overflow.state == denied {
			c.wait = min(c.wait, c.overflow.wait)
			if c.overflow.wait = c.wait; c.overflow.quota.noRoom {
				c.state = denied
			}
		}
	}
}

// lookPastOverflow combines the looks at a quota and at its overflow quota.
func (c *charge) lookPastOverflow() {
	if !c.overflows() {
		c.overflow.state = fits
		return
	}
	c.state = overflowed
	denyWithOverflows([]*charge{c})
}

// unasked reports whether a charge, or the one that covers it, was not read: an overflow quota that the
// check did not need, or a limit behind a flooded one.
func (c *charge) unasked() bool {
	if c.coveredBy != nil {
		c = c.coveredBy
	}
	return c.source == ""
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
