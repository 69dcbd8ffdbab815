package parts

import (
	"context"
	"math"
	"math/rand/v2"
	"time"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/memstore"
	"github.com/weirhq/weir/regional/internal/tokens/round"
)

// The parts of a slow bucket should be equally full while no checks come. A part that fills
// before the others wastes its refill, and a move of the shares can overflow it or put another
// into debt. A spill sends a part's excess back: soon after a burst, but as late as possible for
// the tokens of one large cost, which a retry needs in this region.

// burstPause is the time without a round after which a burst is over.
const burstPause = time.Second

// spillKey names a planned spill. A bucket has at most one of each kind.
type spillKey struct {
	bucket string
	after  spillCause
}

type spillCause int

const (
	largeCost spillCause = iota
	burst
	fault
)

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
	if delay > maxSpillDelay {
		return
	}

	k.lookAgain(spillKey{b.Key, largeCost}, b, delay, func(own Reply) {
		full := own.Left >= own.Share*b.Capacity-epsilon
		if full && aboveShare(b, own, own.Estimate.Total) {
			k.spill(context.Background(), b, 0)
		}
	})
}

// levelLater brings this region's part to its share of the estimate, when a burst of checks
// like the loan's is over.
func (k *Keeper) levelLater(loan quota.Loan, estimate quota.Estimate) {
	b := round.BucketOf(loan)
	if !estimate.Known || estimate.Total <= k.rebalanceGap(b) {
		return
	}

	k.lookAgain(spillKey{b.Key, burst}, b, burstPause, func(own Reply) {
		switch {
		case !k.uneven(b, own.Level):
		case own.Left < own.Share*own.Estimate.Total:
			k.rounds.BorrowAhead(loan)
		case own.Left > loan.Want && own.Share > 0:
			k.spill(context.Background(), b, loan.Want/own.Share)
		}
	})
}

// uneven reports whether a part is further from its share of the estimate than it should stay.
func (k *Keeper) uneven(b Bucket, part Level) bool {
	return math.Abs(part.Left-part.Share*part.Estimate.Total) > k.rebalanceGap(b)
}

// lookAgain reads this region's part after a delay, and passes it on if it still has an estimate.
// A later call with the same key replaces this one.
func (k *Keeper) lookAgain(key spillKey, b Bucket, delay time.Duration, then func(own Reply)) {
	if k.spillTimers.Load() >= maxSpills {
		return
	}

	policy := k.self.Policy(b.Policy)
	due := time.Now().Add(delay)
	k.spills.Store(key, due)
	k.spillTimers.Add(1)

	k.work.After(delay, func() {
		k.spillTimers.Add(-1)
		latest := k.spills.CompareAndDelete(key, due)
		current, _ := k.inForce(b)
		if !latest || k.work.Context().Err() != nil || k.self.Policy(b.Policy) != policy || current != b {
			return
		}

		if own := k.TransferHere(context.Background(), Transfer{Bucket: b, Op: Read}); own.Estimate.Known {
			then(own)
		}
	})
}

// inForce returns a bucket with the numbers that it has now, unless its limit is gone. A transfer
// with a former, smaller capacity would cut the parts down to it.
func (k *Keeper) inForce(b Bucket) (current Bucket, exists bool) {
	index := k.index()
	if index == nil {
		return Bucket{}, false
	}

	now := index.BucketNumbers(b.Policy, b.Key)
	if now == nil || now.Capacity == nil {
		return Bucket{}, false
	}
	return Bucket{Policy: b.Policy, Key: b.Key, Capacity: float64(*now.Capacity), Refill: now.Refill()}, true
}

// spill sends the others what this region's part holds above its share of all tokens.
// It keeps at least its share of minKeep.
func (k *Keeper) spill(ctx context.Context, b Bucket, minKeep float64) {
	d := k.newDeposit(Transfer{Bucket: b, Op: Deposit}) // a reset from now on voids the tokens
	parts := k.survey(ctx, b, k.sharers(b))
	if parts.Failures() != nil || !k.allParts(parts) || d.void() {
		return
	}

	total := parts.sum()
	excess := Transfer{Bucket: b, Op: Withdraw, Amount: b.Capacity, Keep: max(minKeep, total.Left/total.Share)}
	d.rest.Amount = k.TransferHere(ctx, excess).Moved
	d.restore(ctx, parts[1:])
}

// levelAfterFault plans to even out the parts, which a fault has kept from borrowing.
// Other nodes may do the same, so each waits for a random time.
func (k *Keeper) levelAfterFault(b Bucket) {
	k.lookAgain(spillKey{b.Key, fault}, b, rand.N(2*burstPause), func(Reply) { k.level(context.Background(), b) })
}

// level is spill for every region that answers.
func (k *Keeper) level(ctx context.Context, b Bucket) {
	d := k.newDeposit(Transfer{Bucket: b, Op: Deposit})
	parts := k.survey(ctx, b, k.sharers(b)).answered()
	total := parts.sum()
	if total.Share == 0 || !k.allParts(parts) {
		return
	}

	even := max(0, total.Left/total.Share)
	for i, part := range parts {
		if part.Left > part.Share*even+k.rebalanceGap(b) && !d.void() {
			moved := k.TransferIn(ctx, part.Region, Transfer{Bucket: b, Op: Withdraw, Amount: b.Capacity, Keep: even}).Moved
			parts[i].Left -= moved
			d.rest.Amount += moved
		}
	}
	d.restore(ctx, parts)
}

// aboveShare reports whether a part holds far more than its share of a bucket's tokens.
func aboveShare(b Bucket, part Reply, total float64) bool {
	return part.Left > part.Share*total+maxImbalance*b.Capacity
}
