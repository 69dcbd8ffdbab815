package regional

import (
	"cmp"
	"time"

	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/node/breakdowns"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/adjust"
)

// This file passes the usage of checks and corrections to the node's breakdowns.

// breakDownCheck adds the costs of an admitted check.
func (pl *planner) breakDownCheck(k *check) {
	if !pl.config.Breakdowns.InUse() {
		return
	}

	for i := range k.charges {
		c := &k.charges[i]
		if c.entry.Quota == nil || c.coveredBy != nil || c.isOverflow {
			continue
		}

		paid := c
		if c.state == overflowed {
			paid = c.overflow
		}
		if paid.isBilled() {
			pl.breakDown(k, &c.Limit, &breakdowns.Usage{Matched: c.entry.Quota, Paid: paid.entry.Quota, Units: int64(paid.entry.Cost), At: k.at})
		}
	}
}

// isBilled reports whether an admitted check has added a quota's cost to its record. A shadow also counts beyond its limit.
func (c *charge) isBilled() bool {
	counted := c.state == charged || (c.Policy.Shadow && c.state == denied && c.source != ByMissingKey)
	return counted && c.quota.copy != unrecorded
}

// breakDownCorrection returns the function that adds a correction of a check. It is nil without breakdowns.
func (pl *planner) breakDownCorrection(k *check, matched *adjust.Limit) adjust.Applied {
	if !pl.config.Breakdowns.InUse() {
		return nil
	}
	return func(paid *adjust.Limit, units int64) {
		pl.breakDown(k, &matched.Limit, &breakdowns.Usage{Matched: matched.Entry.Quota, Paid: paid.Entry.Quota, Units: units, At: time.Now()})
	}
}

// breakDown completes the usage of a limit with its request, and adds it.
func (pl *planner) breakDown(k *check, limit *quota.Limit, u *breakdowns.Usage) {
	customer, attributes := k.customerOf(limit)
	u.Attributes = attributes
	u.Customer = customer.ID
	u.Directory = pl.config.Customers

	u.APIKey = cmp.Or(limit.OtherAPIKey, customer.Key)
	if u.APIKey == "" {
		u.APIKey = attributes[directory.KeyAttribute]
	}
	pl.config.Breakdowns.Add(u)
}
