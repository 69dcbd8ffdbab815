package parts

import (
	"context"
	"time"

	"github.com/weirhq/weir/regional/internal/memstore"
)

// The tokens that a round fetches for a large cost stay in this region, where a retry needs them.
// If no check comes, this part fills long before the others, and then wastes its refill.
// A spill sends the tokens back.

// A node plans at most maxSpills at a time, each at most maxSpillDelay ahead.
const (
	maxSpills     = 10_000
	maxSpillDelay = time.Minute
)

// spillLater plans a spill for the time when this region's part has wasted a rebalanceGap.
// It replaces an earlier plan.
func (k *Keeper) spillLater(b Bucket, own Reply, lenders Replies) {
	known := append(Replies{own}, lenders...).sum()
	if own.Share == 0 || !aboveShare(b, own, known.Left/known.Share) {
		return
	}

	room := own.Share*b.Capacity - own.Left
	delay := memstore.RefillTime((room + k.rebalanceGap(b)) / (own.Share * b.Refill))
	if delay > maxSpillDelay || k.spillTimers.Load() >= maxSpills {
		return
	}

	policy := k.self.Policy(b.Policy)
	due := time.Now().Add(delay)
	k.spills.Store(b.Key, due)
	k.spillTimers.Add(1)
	k.work.After(delay, func() {
		k.spillTimers.Add(-1)
		latest := k.spills.CompareAndDelete(b.Key, due)
		if latest && k.work.Context().Err() == nil && k.self.Policy(b.Policy) == policy && k.inForce(b) {
			k.spill(context.Background(), b)
		}
	})
}

// inForce reports whether a bucket still has these numbers. A transfer with a former, smaller
// capacity would cut the parts down to it.
func (k *Keeper) inForce(b Bucket) bool {
	index := k.index()
	if index == nil {
		return false
	}

	now := index.BucketNumbers(b.Policy, b.Key)
	if now == nil || now.Capacity == nil {
		return false
	}
	return float64(*now.Capacity) == b.Capacity && now.Refill() == b.Refill
}

// spill evens out the parts of a bucket, if this region's is still full and the others are not.
func (k *Keeper) spill(ctx context.Context, b Bucket) {
	own := k.TransferHere(ctx, Transfer{Bucket: b, Op: Read})
	full := own.Left >= own.Share*b.Capacity-epsilon
	if !full || !own.Estimate.Known || !aboveShare(b, own, own.Estimate.Total) {
		return
	}

	d := k.newDeposit(Transfer{Bucket: b, Op: Deposit}) // a reset from now on voids the tokens
	parts := k.survey(ctx, b, k.sharers(b))
	if parts.Failures() != nil || !k.allParts(parts) || d.void() {
		return
	}

	total := parts.sum()
	excess := Transfer{Bucket: b, Op: Withdraw, Amount: b.Capacity, Keep: max(0, total.Left/total.Share)}
	d.rest.Amount = k.TransferHere(ctx, excess).Moved
	d.restore(ctx, parts[1:])
}

// aboveShare reports whether a part holds far more than its share of a bucket's tokens.
func aboveShare(b Bucket, part Reply, total float64) bool {
	return part.Left > part.Share*total+maxImbalance*b.Capacity
}
