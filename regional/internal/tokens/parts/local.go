package parts

import (
	"context"
	"errors"
	"time"

	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/quota"
)

// NeighbourTimeout bounds a call that a node of this region answers from memory.
const NeighbourTimeout = 100 * time.Millisecond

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
	ctx, cancel := context.WithTimeout(ctx, NeighbourTimeout)
	defer cancel()
	for _, node := range k.self.Neighbours() {
		rest := t
		rest.Amount -= sum.Moved
		if rest.Amount < epsilon {
			break
		}
		level, err := k.peers.TransferLocal(ctx, node, rest)
		if err != nil && t.Op.adds() {
			level.Moved = rest.Amount // the tokens may have arrived, and must not be placed twice
		}
		sum.Moved, sum.Left = sum.Moved+level.Moved, sum.Left+level.Left
	}
	return sum
}
