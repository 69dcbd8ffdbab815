package regional

import (
	"slices"

	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/model/mark"
	"github.com/weirhq/weir/quota"
)

// applyCaps lowers the charge that decides each meter to its customer's cap.
func (k *check) applyCaps() {
	for i := range k.charges {
		c := &k.charges[i]
		if c.entry.Quota == nil || c.coveredBy != nil {
			continue
		}
		customer, _ := k.customerOf(&c.Limit)
		limit, has := customer.Cap(c.entry.Quota.Account.Meter)
		if has && directory.TakesCap(c.Policy) && directory.CapBinds(limit, c.Policy, c.entry.Quota.Terms.Plans[0].Amount) {
			c.lowerTo(limit)
			c.need = k.need(c.Policy, c.entry.Cost)
		}
	}
}

// lowerTo makes a charge that of a hard quota. The cap leads its terms, so regions treat a new cap as they do a new limit.
func (c *charge) lowerTo(limit int64) {
	q := c.entry.Quota
	q.Account.Limit, q.Account.Unlimited, q.Force = limit, false, false
	q.Terms.Plans = slices.Insert(q.Terms.Plans, 0, quota.Plan{Policy: mark.CapPlan, Amount: quota.Amount{Limit: limit}})
	c.Capacity, c.entry.Capacity = float64(limit), float64(limit)
	c.capped, c.onFailure = true, c.Policy.OnStoreFailure
}

// quotas returns the plans of a quota's charge that are policies.
func (c *charge) quotas() []quota.Plan {
	if c.capped {
		return c.entry.Quota.Terms.Plans[1:]
	}
	return c.entry.Quota.Terms.Plans
}
