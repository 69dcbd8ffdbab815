package parts

import (
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// maxImbalance is how far, as a fraction of the capacity, all parts together may fall below their
// shares of the estimate. Beyond that they borrow ahead, or the fuller parts would waste their refill.
const maxImbalance = 0.08

// Remaining extends the result for this region's part to the whole bucket, and
// borrows ahead when the part runs low.
func (k *Keeper) Remaining(c *cluster.Placed, a Attempt, r *quota.Result) float64 {
	estimate, own := r.Estimate, r.Left
	if !a.Leased {
		own *= float64(c.SubBuckets)
	}
	switch {
	case estimate.Known && !isLoneCheck(c, a, own, estimate):
		k.Estimates.ReportLater(BucketOf(c), estimate.Report)
	case estimate.Known || !c.Tracking.Enabled():
	default:
		estimate = k.Estimates.countBuffered(c, a)
	}
	if estimate.Known {
		remaining := estimate.Total
		if c.SubBuckets == 1 && c.Share > 0 {
			remaining = max(remaining, min(own, own/c.Share))
		}
		if a.Charged {
			k.RebalanceIfLow(c, a.Need, own, estimate.Total)
		}
		return remaining
	}
	elsewhere, ranShort := k.rounds.Elsewhere(c.Key, c.Share)
	if !ranShort {
		elsewhere = (1 - c.Share) * c.Capacity
	} else if a.Charged && own < c.Share*c.Capacity/2 {
		k.rounds.BorrowAhead(LoanOf(c, a.Need))
	}
	return min(c.Capacity, own+elsewhere)
}

// isLoneCheck reports whether a check found the bucket full, and costs so little that one in every other
// region would hide at most a tenth of the capacity. With many regions such a check reaches the
// threshold of a report, although most customers make no second one before it has refilled.
func isLoneCheck(c *cluster.Placed, a Attempt, own float64, estimate quota.Estimate) bool {
	wasFull := own+a.Cost+epsilon >= c.Share*c.Capacity && estimate.Total+a.Cost+epsilon >= c.Capacity
	return wasFull && estimate.Report <= a.Cost+epsilon && a.Cost*float64(c.Tracking.Regions-1) <= estimate.Total/10
}

// RebalanceIfLow borrows ahead if this region's part holds too little of the estimate.
func (k *Keeper) RebalanceIfLow(c *cluster.Placed, need, own, total float64) {
	if c.Share < 1 && k.belowShare(BucketOf(c), c.Share, own, total) {
		k.rounds.BorrowAhead(LoanOf(c, need))
	}
}

func (k *Keeper) belowShare(b Bucket, share, own, total float64) bool {
	return own < share*total-k.rebalanceGap(b)
}

// rebalanceGap is the tokens by which one part may differ from its share. All regions but one can be low at once.
func (k *Keeper) rebalanceGap(b Bucket) float64 {
	return (maxImbalance*b.Capacity + 2) / float64(max(2, len(k.self.Active())-1))
}
