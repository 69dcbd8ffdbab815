package parts

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// maxUnannounced is the correction that the bound on remaining allows to be in flight, in tokens.
const maxUnannounced = 3

// Lower takes what a bucket holds above a level, which may be a debt. A repeat changes nothing.
func (k *Keeper) Lower(ctx context.Context, c *cluster.Placed, level float64) (err error) {
	for _, r := range k.TransferAll(ctx, k.holders(c), Transfer{Bucket: BucketOf(c), Op: Withdraw, Amount: maxDebt, Keep: max(level, -maxDebt/2)}) {
		err = errors.Join(err, r.Err)
	}
	return err
}

// Correct charges extra tokens, or refunds negative ones. nearest is the level of this region's part.
// It returns how many it applied, and the debt that a charge is known to have left in the whole bucket.
func (k *Keeper) Correct(ctx context.Context, c *cluster.Placed, extra float64, nearest Reply) (applied, debt float64, err error) {
	if extra > 0 {
		debt, err = k.chargeExtra(ctx, c, extra)
	} else {
		var refunded float64
		refunded, err = k.refundTokens(ctx, c, -extra, nearest.Level)
		extra = -refunded
	}
	if err != nil {
		return 0, 0, err
	}
	k.announceCorrection(ctx, c, extra, nearest.Level)
	return extra, debt, nil
}

// refundTokens returns tokens to a bucket and reports how many found room.
func (k *Keeper) refundTokens(ctx context.Context, c *cluster.Placed, tokens float64, nearest Level) (float64, error) {
	deposit := Transfer{Bucket: BucketOf(c), Op: Deposit, Amount: tokens}
	regions := k.holders(c)

	// A small refund stays here, and so does one that this part lacks of its share. One that would
	// overflow the part, or take it out of debt ahead of the others, goes to all regions.
	lacking := 0.0
	if nearest.Estimate.Known {
		lacking = max(0, c.Share*nearest.Estimate.Total-nearest.Left)
	}
	undivided := len(regions) == 1 && c.SubBuckets == 1
	staysHere := nearest.Left >= 0 && tokens <= min(lacking+k.rebalanceGap(deposit.Bucket), c.Share*c.Capacity-nearest.Left)
	if undivided || staysHere {
		return k.depositInTurn(ctx, deposit, regions)
	}

	survey := k.surveyAtRest(ctx, deposit.Bucket, regions)
	if c.Follows { // a copy that has missed the end of its home takes nothing, and would get its share of the debt later
		k.learnedHomes.RepeatEnds(ctx, deposit.Bucket, survey)
	}
	return k.depositEvenly(ctx, deposit, survey.answered()), nil
}

// chargeExtra takes tokens from all parts of a bucket. The shortfall becomes a debt that the
// regions divide by their shares, so that all of them pay it off at the same moment.
func (k *Keeper) chargeExtra(ctx context.Context, c *cluster.Placed, owed float64) (debt float64, err error) {
	b, regions := BucketOf(c), k.holders(c)
	nearest := k.TransferIn(ctx, regions[0], Transfer{Bucket: b, Op: Withdraw, Amount: owed})
	if nearest.Err != nil {
		return 0, nearest.Err
	}
	owed -= nearest.Moved
	debtors := Replies{nearest}
	// Each pass either collects everything or finds another empty part.
	for lenders := regions[1:]; owed > epsilon && len(lenders) > 0; {
		each := owed / float64(len(lenders))
		replies := k.TransferAll(ctx, lenders, Transfer{Bucket: b, Op: Withdraw, Amount: each})
		lenders = nil
		for _, r := range replies.answered() {
			owed -= r.Moved
			if r.Moved < each-epsilon/float64(len(regions)) {
				debtors = append(debtors, r)
			} else {
				lenders = append(lenders, r.Region)
			}
		}
	}
	if owed <= epsilon {
		return 0, nil
	}
	shares, results := debtors.sum().Share, slices.Clone(debtors)
	if shares == 0 {
		return 0, cluster.PartlyApplied(errNoDebtor)
	}
	background.Parallel(debtors, func(i int, r Reply) { results[i] = k.debit(ctx, r.Region, b, owed*r.Share/shares) })
	if len(debtors) > 1 {
		k.offsetDebt(ctx, b, results.answered())
		k.work.Go(func() {
			if k.work.Sleep(cluster.PeerTimeout(c.Policy)) {
				k.EvenOut(context.Background(), b)
			}
		})
	}
	for _, r := range results {
		if r.Err != nil {
			return 0, cluster.PartlyApplied(r.Err)
		}
	}
	if len(results) < len(regions) || len(k.self.Unreachable()) > 0 || !k.allParts(results) {
		return 0, nil
	}
	return max(0, -results.sum().Left), nil
}

var errNoDebtor = errors.New("no region that holds the bucket has answered")

// debit charges a debt to a region's part, or to its home if the region has just agreed to a claim.
func (k *Keeper) debit(ctx context.Context, region string, b Bucket, amount float64) Reply {
	t := Transfer{Bucket: b, Op: Debit, Amount: amount}
	r := k.TransferIn(ctx, region, t)
	if k.learnedHomes == nil || amount <= 0 {
		return r
	}
	if holder := k.learnedHomes.Holder(r); holder != region && k.TransferIn(ctx, holder, t).Moved < amount-epsilon {
		r.Err = errNoDebtor
	}
	return r
}

// EvenOut is offsetDebt for all parts of a divided bucket.
func (k *Keeper) EvenOut(ctx context.Context, b Bucket) {
	k.offsetDebt(ctx, b, k.survey(ctx, b, k.sharers(b)).answered())
}

// offsetDebt evens out the parts of a bucket in debt. Tokens that were in transit or in a lease
// when the debt was charged arrive in one part, which would then admit checks too early.
func (k *Keeper) offsetDebt(ctx context.Context, b Bucket, parts Replies) {
	total := parts.sum()
	mean := total.Left / total.Share
	if !slices.ContainsFunc(parts, func(r Reply) bool { return r.Left < 0 && r.Left < r.Share*mean-0.25 }) {
		return
	}
	parts = k.TransferAll(ctx, parts.regions(), Transfer{Bucket: b, Op: Withdraw, Amount: maxDebt, Keep: mean}).answered()
	k.depositEvenly(ctx, Transfer{Bucket: b, Op: Deposit, Amount: parts.sum().Moved}, parts)
}

// announceCorrection updates estimates and cached denials. before is this region's
// level before the correction. If it is large or near the limit, all regions know of it when the call returns.
func (k *Keeper) announceCorrection(ctx context.Context, c *cluster.Placed, extra float64, before Level) {
	nearLimit := before.Left-math.Abs(extra) < c.Share*c.Capacity/10
	if nearLimit && extra < 0 {
		k.notify(ctx, Notice{Key: c.Key})
	}
	if !c.Tracking.Enabled() && !c.Shareless {
		k.Estimates.CountSpent(BucketOf(c), &c.Placement, extra)
		if nearLimit && extra < 0 {
			k.TransferAll(ctx, k.holders(c)[1:], Transfer{Bucket: BucketOf(c), Op: Report, Amount: extra})
		}
		return
	}
	tally := quota.Tally{Kind: quota.SpentHere, Amount: extra}
	if nearLimit {
		tally.Kind = quota.CorrectedHere
	}
	after := k.Estimates.tally(ctx, BucketOf(c), &c.Placement, tally)
	if nearLimit || math.Abs(extra) > max(k.rebalanceGap(BucketOf(c)), maxUnannounced) {
		k.Estimates.report(ctx, BucketOf(c), &c.Placement, after.Estimate.Report)
	} else {
		k.Estimates.ReportLater(BucketOf(c), after.Estimate.Report)
	}
	if after.Estimate.Known {
		k.RebalanceIfLow(c, 1, after.Left, after.Estimate.Total)
	}
}
