package homes

import (
	"context"
	"math"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
)

// Correct is parts.Keeper.Correct for a bucket that can have a home.
func (k *Keeper) Correct(ctx context.Context, c *cluster.Placed, extra float64, own parts.Reply) (float64, error) {
	if own.Role == home.Home || own.Role == home.Away {
		return k.correctAtHome(ctx, c, extra, own)
	}
	return k.parts.Correct(ctx, c, extra, own)
}

// correctAtHome corrects a bucket in the region that holds all of it.
func (k *Keeper) correctAtHome(ctx context.Context, c *cluster.Placed, extra float64, own parts.Reply) (float64, error) {
	t := parts.Transfer{Bucket: parts.BucketOf(c), Op: parts.Debit, Amount: extra}
	if extra < 0 {
		t.Op, t.Amount = parts.Deposit, -extra
	}
	var r parts.Reply
	if own.Role == home.Home {
		r = k.parts.TransferIn(ctx, own.Region, t)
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
	// A region that is not the home any more has applied what its part could take.
	switch {
	case r.Role == home.Home:
		return applied, nil
	case math.Abs(extra-applied) < epsilon:
		k.parts.EvenOut(ctx, t.Bucket)
		return applied, nil
	}
	rest, err := k.parts.Correct(ctx, c, extra-applied, k.parts.TransferIn(ctx, own.Region, parts.Transfer{Bucket: t.Bucket, Op: parts.Read}))
	if err != nil && applied != 0 {
		err = cluster.PartlyApplied(err)
	}
	return applied + rest, err
}
