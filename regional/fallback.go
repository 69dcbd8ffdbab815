package regional

import (
	"context"
	"math"
	"time"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// fallBack decides a group whose store did not answer, as each policy's onStoreFailure says.
func (ch *charger) fallBack(ctx context.Context, group []*charge, failure error) {
	results := make([]quota.Result, len(group))
	var entries []quota.Entry
	var local []int
	closed := false
	for i, c := range group {
		c.failure, results[i] = failure, quota.Result{OK: true, Left: max(c.Capacity, c.need-c.entry.Cost)}
		switch c.onFailure {
		case quota.Closed:
			results[i], closed = quota.Result{Wait: cluster.FailureWait}, true
		case quota.Local:
			ch.continueLine(ctx, c)
			entries, local = append(entries, ch.localEntry(c)), append(local, i)
		}
	}
	if !closed && len(entries) > 0 {
		decided, _ := ch.local.Take(ctx, entries) // memory does not fail
		for i, r := range decided[0] {
			results[local[i]] = r
		}
	}
	ch.recordResults(group, results, ByFailure)
}

// lookWithoutStore predicts what the failure mode would decide.
func (ch *charger) lookWithoutStore(ctx context.Context, c *charge, failure error) {
	free := *c
	free.entry.Cost = 0
	ch.fallBack(ctx, []*charge{&free}, failure)
	c.state, c.source, c.remaining, c.wait = fits, ByFailure, min(c.Capacity, free.remaining), free.wait
	if free.state != charged {
		c.state = denied
	}
}

func (l *Limiter) lookWithoutStore(ctx context.Context, c *charge, failure error) {
	l.charger.lookWithoutStore(ctx, c, failure)
}

// localEntry scales a charge to this node's local part, which holds at least one token.
func (ch *charger) localEntry(c *charge) quota.Entry {
	share := ch.self.LocalShare(&c.Placement)
	return quota.Entry{
		Key: c.Key, Capacity: max(min(1, c.Capacity), share*c.Capacity), Refill: share * c.Refill,
		Window: c.Window, Cost: c.entry.Cost, Member: c.entry.Member, MaxWait: c.entry.MaxWait,
	}
}

// continueLine has the node's local part of a bucket start behind the turns that the node has handed out.
func (ch *charger) continueLine(ctx context.Context, c *charge) {
	if c.Policy.MaxWait == 0 {
		return
	}
	if debt := time.Until(ch.lineMemory.paidAt(c.Key)); debt > 0 {
		e := ch.localEntry(c)
		_, _, _ = ch.local.Lend(ctx, quota.Loan{Key: e.Key, Capacity: e.Capacity, Refill: e.Refill, Want: math.Inf(1), Keep: -debt.Seconds() * e.Refill})
	}
}

func (ch *charger) undoLocal(ctx context.Context, c *charge) {
	if c.onFailure != quota.Local {
		return
	}
	if e := ch.localEntry(c); e.Window > 0 {
		_ = ch.local.Give(ctx, e.Key, e.Member)
	} else {
		_, _, _ = ch.local.Lend(ctx, quota.Loan{Key: e.Key, Capacity: e.Capacity, Refill: e.Refill, Want: -e.Cost, NotIntoDebt: c.Policy.MaxWait > 0})
	}
}
