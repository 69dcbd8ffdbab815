package homes

import (
	"context"
	"math"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
)

const (
	// A bucket below 1/nearlyEmptyDivisor of its capacity may have denials cached, which a refund clears.
	nearlyEmptyDivisor = 10
	// A refund above 1/largeRefundDivisor of the capacity is announced to the away copies.
	largeRefundDivisor = 10
)

// Correct is parts.Keeper.Correct for a bucket that can have a home.
func (k *Keeper) Correct(ctx context.Context, c *cluster.Placed, extra float64, own parts.Reply) (applied float64, err error) {
	if own.Role == home.Part || own.Role == home.Stranded {
		return k.correctParts(ctx, c, extra, own)
	}

	if own.Role == home.Away && extra < 0 && own.Left < 0 { // a refund pays this region's debt first
		level, err := k.Visit(ctx, correction(c, extra), &c.Placement, quota.Tally{Kind: quota.SpentHere, Amount: max(extra, own.Left)})
		applied = -level.Moved
		if err != nil || applied < extra+epsilon {
			return applied, err
		}
	}

	rest, err := k.correctAtHome(ctx, c, extra-applied, own)
	return applied + rest, markPartial(applied, err)
}

// correction returns the transfer that charges extra tokens, or refunds negative ones.
func correction(c *cluster.Placed, extra float64) parts.Transfer {
	if extra < 0 {
		return parts.Transfer{Bucket: parts.BucketOf(c), Op: parts.Deposit, Amount: -extra}
	}
	return parts.Transfer{Bucket: parts.BucketOf(c), Op: parts.Debit, Amount: extra}
}

// markPartial marks the error of a correction if an earlier step has applied some tokens.
func markPartial(applied float64, err error) error {
	if err != nil && applied != 0 {
		return cluster.PartlyApplied(err)
	}
	return err
}

// correctParts corrects a divided bucket, and tells all regions if that leaves it in debt.
func (k *Keeper) correctParts(ctx context.Context, c *cluster.Placed, extra float64, own parts.Reply) (float64, error) {
	applied, debt, err := k.parts.Correct(ctx, c, extra, own)
	if debt > 0 && home.Overdraws(c.Policy) {
		k.parts.TransferAll(ctx, k.self.Regions(), indebt(c, debt))
	}
	return applied, err
}

// indebt returns the message that keeps a region from overdrawing
// until a debt of the whole bucket has refilled.
func indebt(c *cluster.Placed, debt float64) parts.Transfer {
	return parts.Transfer{Bucket: parts.BucketOf(c), Op: parts.Read, Amount: debt, Message: home.Message{Step: home.Indebt}}
}

// correctAtHome corrects a bucket in the region that holds all of it.
func (k *Keeper) correctAtHome(ctx context.Context, c *cluster.Placed, extra float64, own parts.Reply) (float64, error) {
	t := correction(c, extra)
	var r parts.Reply
	if own.Role == home.Home {
		r = k.parts.TransferHere(ctx, t)
	} else {
		r = k.atHome(ctx, own.At, t)
	}
	if r.Err != nil {
		return 0, r.Err
	}

	applied := math.Copysign(r.Moved, extra)
	if extra < 0 && r.Left-r.Moved < c.Capacity/nearlyEmptyDivisor {
		k.notify(ctx, parts.Notice{Key: c.Key})
	}
	if r.Role == home.Home {
		k.announce(ctx, c, applied, r)
		return applied, nil
	}

	// A region that is not the home any more has applied what its part could take.
	if !r.Ended {
		k.parts.Estimates.CountSpent(t.Bucket, &c.Placement, applied)
	}
	if math.Abs(extra-applied) < epsilon {
		k.parts.EvenOut(ctx, t.Bucket)
		return applied, nil
	}

	rest, err := k.correctParts(ctx, c, extra-applied, k.parts.TransferHere(ctx, read(t.Bucket)))
	return applied + rest, markPartial(applied, err)
}

// announce tells the away copies of a correction that has taken their home into debt or out of it,
// and of a large refund. A correction in the home's own region waits for no other.
func (k *Keeper) announce(ctx context.Context, c *cluster.Placed, extra float64, atHome parts.Reply) {
	news := indebt(c, -atHome.Left)
	if extra < 0 {
		news = parts.Transfer{Bucket: news.Bucket, Op: parts.Report, Amount: extra}
	}

	away := cluster.Without(k.self.Regions(), atHome.Region)
	here := atHome.Region == k.self.Region
	leftBefore := atHome.Left + extra
	affectsOverdrafts := home.Overdraws(c.Policy) && min(atHome.Left, leftBefore) < -epsilon
	largeRefund := extra < -c.Capacity/largeRefundDivisor

	switch {
	case affectsOverdrafts && !here:
		k.parts.TransferAll(ctx, away, news)
	case affectsOverdrafts || largeRefund:
		k.work.TryGo(func() { k.parts.TransferAll(context.WithoutCancel(ctx), away, news) })
	case !here:
		k.parts.Estimates.CountSpent(news.Bucket, &c.Placement, extra)
	}
}
