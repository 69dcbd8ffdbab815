package parts

import (
	"context"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/tokens/round"
)

// BucketOf returns the bucket of a limit.
func BucketOf(c *cluster.Placed) Bucket {
	return Bucket{Policy: c.Policy.ID, Key: c.Key, Capacity: c.Capacity, Refill: c.Refill}
}

// LoanOf returns the request of a check for tokens of other regions.
func LoanOf(c *cluster.Placed, want float64) quota.Loan {
	return Transfer{Bucket: BucketOf(c), Op: Withdraw, Amount: want, Keep: reserve(c)}.Loan()
}

// Place sets the placement of a bucket, and narrows its entry to the part that this check charges.
func (k *Keeper) Place(c *cluster.Placed, e *quota.Entry) {
	c.Placement = k.PlaceBucket(c.Policy, BucketOf(c))
	n := float64(c.SubBuckets)
	e.Capacity, e.Refill = c.Share/n*c.Capacity, c.RefillShare()/n*c.Refill
	if c.SubBuckets > 1 {
		e.Key = quota.SubKey(c.Key, k.nextSubBucket(c.Key, c.SubBuckets))
	} else {
		e.Tracking = c.Tracking
	}
}

// PlaceAtChosenHome is Place for a bucket that is kept whole in a chosen region.
func (k *Keeper) PlaceAtChosenHome(region string, c *cluster.Placed, e *quota.Entry) {
	c.Key += chosenHomeSuffix
	c.Placement = k.self.PlaceAtChosenHome(region, c.Policy, c.Key)
	e.Key = c.Key
}

// Attempt is what a check asked of this region's part.
type Attempt struct {
	// Need must be available, and Cost is taken.
	Need, Cost float64
	// Charged says that the cost was taken, Short that the part lacks the need, and Leased that a lease answered.
	Charged, Short, Leased bool
}

// Await waits for borrowed tokens, for at most the policy's borrowWait.
func (k *Keeper) Await(ctx context.Context, c *cluster.Placed, tokens float64) round.Borrowed {
	return k.rounds.Borrow(ctx, LoanOf(c, tokens), round.Wait{Regions: k.self.BorrowWait(c.Policy)})
}

// Borrow fetches what a short check lacks. It returns the estimate of the whole bucket, updated.
func (k *Keeper) Borrow(ctx context.Context, c *cluster.Placed, a Attempt, remaining float64) (round.Borrowed, float64) {
	b := k.Await(ctx, c, a.Need)
	switch {
	case b.Granted && a.Cost == 0: // the token only proves that something is left
		remaining = max(remaining, a.Need)
		k.ReturnTokens(context.WithoutCancel(ctx), c, a.Need)
	case b.Granted:
		remaining -= a.Cost
		if estimate := k.Estimates.CountSpent(BucketOf(c), &c.Placement, a.Cost); estimate.Known {
			remaining = estimate.Total
			k.RebalanceIfLow(c, a.Need, 0, estimate.Total)
		}
	case b.Exhausted:
		k.Estimates.Check(BucketOf(c), &c.Placement, max(0, remaining-reserve(c)-b.Others))
		remaining = b.Others
	}
	return b, remaining
}

// UsedUp reports whether Weir knows that a bucket has too little for a check that could not borrow.
// estimate is what Remaining said before the check waited.
func (k *Keeper) UsedUp(c *cluster.Placed, need, estimate float64, b round.Borrowed) bool {
	low := estimate < need-epsilon
	switch {
	case low && c.Tracking.Enabled():
		return true
	case b.Exhausted:
		return !c.Policy.Shared() || len(k.self.Unreachable()) == 0
	}
	// The estimate of a fast bucket is only as good as its last rounds.
	return low && k.rounds.Pace.AllWithin(cluster.PeerTimeout(c.Policy)/2) && !k.rounds.Saturated()
}

// Undo returns the cost of a request that does not pass.
func (k *Keeper) Undo(ctx context.Context, c *cluster.Placed, cost float64) {
	k.Estimates.CountSpent(BucketOf(c), &c.Placement, -cost)
	k.ReturnTokens(ctx, c, cost)
}

// ReturnTokens puts tokens that were not spent back into a bucket, nearest region first.
func (k *Keeper) ReturnTokens(ctx context.Context, c *cluster.Placed, tokens float64) {
	deposit := Transfer{Bucket: BucketOf(c), Op: Deposit, Amount: tokens, UseLocal: c.Policy.OnStoreFailure == quota.Local}
	if c.HasFixedHome {
		_, _ = k.depositInTurn(ctx, deposit, k.holders(c)) // lost tokens refill
	} else {
		k.newDeposit(deposit).restore(ctx, nil)
	}
}

// reserve is the level of a bucket that regions do not lend. Unrelated callers share a limit
// without a key, so each region keeps half of its part, or what refills in 30 s if that is less.
func reserve(c *cluster.Placed) float64 {
	if len(c.Policy.Key) > 0 {
		return 0
	}
	return min(c.Capacity/2, 30*c.Refill)
}
