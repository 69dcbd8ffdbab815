package regional

import (
	"strings"

	"github.com/weirhq/weir/quota"
)

// coverSharedMeters leaves one charge per meter, that of the strictest policy. Its terms list the others too.
func coverSharedMeters(charges []charge) {
	for i := range charges {
		c := &charges[i]
		if !c.isPendingQuota() {
			continue
		}

		var strictest *charge
		for j := range charges {
			other := &charges[j]
			sameMeter := other.isPendingQuota() && meterKey(other) == meterKey(c)
			if sameMeter && (strictest == nil || stricter(other.entry.Quota, strictest.entry.Quota)) {
				strictest = other
			}
		}

		if strictest != nil && strictest != c {
			terms := &strictest.entry.Quota.Terms
			c.coveredBy = strictest
			terms.Plans = append(terms.Plans, c.entry.Quota.Terms.Plans[0])
		}
	}
}

// meterKey identifies a meter and customer. Overrides can give its policies different periods.
func meterKey(c *charge) string { return strings.TrimSuffix(c.Key, c.entry.Quota.Account.Period) }

func stricter(a, b *quota.Charge) bool {
	switch {
	case a.Force != b.Force:
		return b.Force
	case a.Account.Unlimited != b.Account.Unlimited:
		return b.Account.Unlimited
	}
	return a.Account.Limit < b.Account.Limit
}

// followMeter derives the result of a covered charge from the one that was decided.
func followMeter(c *charge) {
	by := c.coveredBy
	c.source = by.source
	c.wait = by.wait
	c.parts = by.parts
	c.overflow = by.overflow
	c.remaining = by.remaining + c.Capacity - by.Capacity

	switch lacks := c.need > max(0, c.remaining); {
	case lacks && by.state == denied:
		c.deny()
	case lacks && by.state == overflowed:
		c.spill()
	default:
		c.spare()
	}
}
