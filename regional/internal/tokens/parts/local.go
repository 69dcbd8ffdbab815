package parts

import (
	"context"
	"errors"
	"time"

	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// TransferLocal applies a transfer to this node's local part of a bucket. It lends no more
// than is needed now, so that a short store outage cannot move a full part into healthy stores.
// A part that was rounded up to one token lends nothing.
func (k *Keeper) TransferLocal(ctx context.Context, t Transfer) Level {
	place := k.PlaceBucket(k.self.Policy(t.Policy), t.Bucket)
	level := Level{Share: k.self.LocalShare(&place)}
	if level.Share*t.Capacity >= 1-epsilon {
		t.Fraction = 0
		level.Moved, level.Left, _ = k.local.Lend(ctx, t.LoanFor(level.Share, level.Share))
	}
	return level
}

// memoryStandsIn reports whether the local parts take a transfer that the store has failed.
// They lend nothing to a caller who has just swamped the bucket in that store, since they know nothing of that and are full.
func (k *Keeper) memoryStandsIn(t Transfer, failure error) bool {
	if t.Op.adds() {
		return errors.Is(failure, quota.ErrNotApplied)
	}
	p := k.self.Policy(t.Policy)
	return p == nil || !outage.KeptWhole(p) || !k.rounds.Swamped(t.Key)
}

// transferWithoutStore applies a transfer to the local parts of this region's nodes, in turn.
func (k *Keeper) transferWithoutStore(ctx context.Context, t Transfer) quota.Balance {
	sum := k.TransferLocal(ctx, t).Balance
	began := time.Now()
	for _, node := range k.self.Neighbours() {
		rest := t
		rest.Amount -= sum.Moved
		if rest.Amount < epsilon || time.Since(began) >= cluster.NeighbourWait {
			break
		}
		if k.self.Laggards.Has(node) { // a read finds out when it answers again
			k.work.TryGo(func() { _, _ = k.transferAt(context.WithoutCancel(ctx), node, Transfer{Bucket: t.Bucket, Op: Read}) })
			continue
		}

		level, err := k.transferAt(ctx, node, rest)
		if err != nil && t.Op.adds() {
			level.Moved = rest.Amount // the tokens may have arrived, and must not be placed twice
		}
		sum.Moved, sum.Left = sum.Moved+level.Moved, sum.Left+level.Left
	}
	return sum
}

// transferAt applies a transfer to a neighbour's local part.
func (k *Keeper) transferAt(ctx context.Context, node string, t Transfer) (level Level, err error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.NeighbourWait)
	defer cancel()

	err = k.self.Laggards.Watch(node, func() (err error) {
		level, err = k.peers.TransferLocal(ctx, node, t)
		return err
	})
	return level, err
}
