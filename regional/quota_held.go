package regional

import (
	"context"
	"errors"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/records"
)

// decideHeld decides a local quota whose store has failed. records/held_decide.go has the rules.
func (qs *quotaStages) decideHeld(ctx context.Context, c *charge, look bool) {
	q := c.entry.Quota
	d, ok := qs.records.Holder.DecideHeld(ctx, records.HeldRequest{
		Request: records.Request{Account: q.Account, Cost: int64(c.entry.Cost), Terms: q.Terms}, Need: int64(c.need), Look: look,
		TimedOut: !errors.Is(c.failure, quota.ErrNotApplied), Overdraft: c.Policy.Overdraft == nil || *c.Policy.Overdraft,
	})
	if !ok {
		d = qs.decideUnheld(ctx, c, look)
	} else if d.Admitted {
		c.quota.held = &d.Charge
	}
	c.source = ByFailure
	c.remaining = float64(d.Left)
	switch usedUp := c.remaining < c.need; {
	case d.Admitted && look:
		c.state = fits
	case d.Admitted:
		c.state = charged
	case usedUp && d.Confirmed:
		c.source = ByHome
		c.quota.urgent = true
		c.quota.marks.Given = &d.Given
		c.exhaust(qs.now())
	default:
		c.state = denied
		c.wait = cluster.FailureWait
		c.quota.noRoom = usedUp
	}
}

// decideUnheld counts the node's part of what is left as a bucket, when the memory for records is full.
func (qs *quotaStages) decideUnheld(ctx context.Context, c *charge, look bool) records.HeldDecision {
	left := qs.records.Holder.Left(&c.entry.Quota.Account)
	part := qs.charger.localEntry(c)
	part.Capacity = max(1, qs.self.LocalShare(&c.Placement)*float64(left))
	if float64(left) < c.need || look {
		return records.HeldDecision{Admitted: float64(left) >= c.need, Left: left}
	}
	results, _ := qs.charger.local.Take(ctx, []quota.Entry{part}) // memory does not fail
	return records.HeldDecision{Admitted: results[0][0].OK, Left: left}
}
