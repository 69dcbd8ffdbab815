package regional

import (
	"context"
	"time"

	"github.com/weirhq/weir/quota"
)

const (
	// failureWait is the retry advice of a denial that is due to a failure and not to the limit.
	failureWait = time.Second
	// neighbourTimeout bounds a call that a node of this region answers from memory.
	neighbourTimeout = 100 * time.Millisecond
)

// fallBack decides a group whose store did not answer, as each policy's onStoreFailure says.
func (l *Limiter) fallBack(ctx context.Context, group []*charge, failure error) {
	results := make([]quota.Result, len(group))
	var entries []quota.Entry
	var local []int
	closed := false
	for i, c := range group {
		c.failure, results[i] = failure, quota.Result{OK: true, Left: max(c.Capacity, c.need-c.entry.Cost)}
		switch c.onFailure {
		case quota.Closed:
			results[i], closed = quota.Result{Wait: failureWait}, true
		case quota.Local:
			entries, local = append(entries, l.localEntry(c)), append(local, i)
		}
	}
	if !closed && len(entries) > 0 {
		decided, _ := l.local.Take(ctx, entries) // memory does not fail
		for i, r := range decided[0] {
			results[local[i]] = r
		}
	}
	l.recordResults(group, results, ByFailure)
}

// lookWithoutStore predicts what the failure mode would decide.
func (l *Limiter) lookWithoutStore(ctx context.Context, c *charge, failure error) {
	free := *c
	free.entry.Cost = 0
	l.fallBack(ctx, []*charge{&free}, failure)
	c.state, c.source, c.remaining, c.wait = fits, ByFailure, min(c.Capacity, free.remaining), free.wait
	if free.state != charged {
		c.state = denied
	}
}

// localShare is this node's fraction of a limit under onStoreFailure: local.
func (l *Limiter) localShare(place *placement) float64 {
	nodes := len(l.Peers.Nodes())
	if place.homed {
		nodes *= len(l.Peers.Regions())
	}
	return place.share / float64(nodes)
}

// localEntry scales a charge to this node's local part, which holds at least one token.
func (l *Limiter) localEntry(c *charge) quota.Entry {
	share := l.localShare(&c.placement)
	return quota.Entry{
		Key: c.Key, Capacity: max(min(1, c.Capacity), share*c.Capacity), Refill: share * c.Refill,
		Window: c.Window, Cost: c.entry.Cost, Member: c.entry.Member,
	}
}

func (l *Limiter) undoLocal(ctx context.Context, c *charge) {
	if c.onFailure != quota.Local {
		return
	}
	if e := l.localEntry(c); e.Window > 0 {
		_ = l.local.Give(ctx, e.Key, e.Member)
	} else {
		_, _, _ = l.local.Lend(ctx, quota.Loan{Key: e.Key, Capacity: e.Capacity, Refill: e.Refill, Want: -e.Cost})
	}
}

// TransferLocal applies a transfer to this node's local part of a bucket. It lends no more
// than is needed now, so that a short store outage cannot move a full part into healthy stores.
// A part that was rounded up to one token lends nothing.
func (l *Limiter) TransferLocal(ctx context.Context, t Transfer) Level {
	place := l.placeBucket(l.policy(t.Policy), t.Bucket)
	level := Level{Share: l.localShare(&place)}
	if level.Share*t.Capacity >= 1-epsilon {
		t.Fraction = 0
		level.Moved, level.Left, _ = l.local.Lend(ctx, t.loanFor(level.Share))
	}
	return level
}

// transferWithoutStore applies a transfer to the local parts of this region's nodes, in turn.
func (l *Limiter) transferWithoutStore(ctx context.Context, t Transfer) quota.Balance {
	sum := l.TransferLocal(ctx, t).Balance
	peers, ok := l.Peers.(NeighbourPeers)
	if !ok {
		return sum
	}
	ctx, cancel := context.WithTimeout(ctx, neighbourTimeout)
	defer cancel()
	for _, node := range without(l.Peers.Nodes(), l.Node) {
		rest := t
		if rest.Amount -= sum.Moved; rest.Amount < epsilon {
			break
		}
		level, err := peers.TransferLocal(ctx, node, rest)
		if err != nil && t.Op.adds() {
			level.Moved = rest.Amount // the tokens may have arrived, and must not be placed twice
		}
		sum.Moved, sum.Left = sum.Moved+level.Moved, sum.Left+level.Left
	}
	return sum
}
