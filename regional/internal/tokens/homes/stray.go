package homes

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/memstore"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
	"github.com/weirhq/weir/regional/internal/tokens/round"
)

// A stray is a check in a region that is away. It borrows its cost from the home alone.

// remainingAtHome estimates a bucket that is away, from the home's last answer to this node.
func (k *Keeper) remainingAtHome(c *cluster.Placed) float64 {
	if tokens, known := k.rounds.Elsewhere(c.Key, 0); known {
		return tokens
	}
	return c.Capacity
}

// stray is Borrow for a bucket that is away at a region.
func (k *Keeper) stray(ctx context.Context, c *cluster.Placed, a parts.Attempt, at string) (round.Borrowed, float64) {
	if k.mustNotWait(ctx, c, at) && a.Need <= max(1, c.Capacity/10) && k.admitOnCredit(ctx, c, a) {
		return round.Borrowed{Granted: true}, k.remainingAtHome(c) - a.Cost
	}
	b := k.parts.Await(ctx, c, a.Need)
	switch {
	case b.Granted && a.Cost == 0: // the token only proves that something is left
		ctx, copied := context.WithoutCancel(ctx), *c
		k.work.Go(func() { k.parts.ReturnTokens(ctx, &copied, a.Need) })
		return b, b.Others + a.Need
	case b.Granted, b.Exhausted:
		return b, b.Others
	}
	return b, k.remainingAtHome(c)
}

// mustNotWait reports whether a check has less time than a region needs to answer.
func (k *Keeper) mustNotWait(ctx context.Context, c *cluster.Placed, region string) bool {
	wait := k.self.BorrowWait(c.Policy)
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline))
	}
	return wait < k.self.RoundTrip(region)+round.GatherTime+cluster.MaxAnswerMargin
}

// admitOnCredit admits a check before the home has been charged for it, unless the region's last such check is unpaid.
func (k *Keeper) admitOnCredit(ctx context.Context, c *cluster.Placed, a parts.Attempt) bool {
	b, ctx := parts.BucketOf(c), context.WithoutCancel(ctx)
	own, _ := k.step(ctx, b, func(v *home.Visit) { v.Step = home.Credit })
	if own.Event != home.Credited {
		return false
	}
	// If a call fails, the region gives no more credit during this stay. Its denied checks soon end the home.
	k.work.Go(func() {
		r := k.atHome(ctx, own.At, parts.Transfer{Bucket: b, Op: parts.Debit, Amount: a.Cost, Message: home.Message{Step: home.Stray, Strays: 1}})
		if r.Err == nil && r.Role == home.Home {
			debt := memstore.RefillTime(max(0, a.Need-a.Cost-r.Left) / b.Refill)
			_, _ = k.step(ctx, b, func(v *home.Visit) { v.Step, v.Debt = home.Repaid, debt })
		}
	})
	return true
}
