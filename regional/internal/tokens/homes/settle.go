package homes

import (
	"context"
	"math"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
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
	return applied + rest, afterPart(applied, err)
}

func correction(c *cluster.Placed, extra float64) parts.Transfer {
	if extra < 0 {
		return parts.Transfer{Bucket: parts.BucketOf(c), Op: parts.Deposit, Amount: -extra}
	}
	return parts.Transfer{Bucket: parts.BucketOf(c), Op: parts.Debit, Amount: extra}
}

// afterPart returns the error of a correction whose first step has applied some tokens.
func afterPart(applied float64, err error) error {
	if err != nil && applied != 0 {
		return cluster.PartlyApplied(err)
	}
	return err
}

func (k *Keeper) correctParts(ctx context.Context, c *cluster.Placed, extra float64, own parts.Reply) (float64, error) {
	applied, debt, err := k.parts.Correct(ctx, c, extra, own)
	if debt > 0 && k.overdraws(c.Policy) {
		k.parts.TransferAll(ctx, k.self.Regions(), indebt(c, debt))
	}
	return applied, err
}

// indebt keeps a region from overdrawing until a debt of the whole bucket has refilled.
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
	if extra < 0 && r.Left-r.Moved < c.Capacity/10 {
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
	rest, err := k.correctParts(ctx, c, extra-applied, k.parts.TransferHere(ctx, parts.Transfer{Bucket: t.Bucket, Op: parts.Read}))
	return applied + rest, afterPart(applied, err)
}

// announce tells the away copies of a correction that has taken their home into debt or out of it, and of a large refund.
// A correction in the home's own region waits for no other.
func (k *Keeper) announce(ctx context.Context, c *cluster.Placed, extra float64, atHome parts.Reply) {
	news := indebt(c, -atHome.Left)
	if extra < 0 {
		news = parts.Transfer{Bucket: news.Bucket, Op: parts.Report, Amount: extra}
	}
	away, here := cluster.Without(k.self.Regions(), atHome.Region), atHome.Region == k.self.Region
	debt, largeRefund := min(atHome.Left, atHome.Left+extra) < -epsilon, extra < -c.Capacity/10
	switch overdraws := k.overdraws(c.Policy); {
	case overdraws && debt && !here:
		k.parts.TransferAll(ctx, away, news)
	case (overdraws && debt) || largeRefund:
		k.work.TryGo(func() { k.parts.TransferAll(context.WithoutCancel(ctx), away, news) })
	case !here:
		k.parts.Estimates.CountSpent(news.Bucket, &c.Placement, extra)
	}
}
