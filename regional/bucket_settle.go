package regional

import (
	"context"
	"math"
	"slices"

	"github.com/weirhq/weir/quota"
)

func (tokenBucket) correction(l *Limiter, c *charge, a *Adjustment) (correction, error) {
	return a.ifChanged(c.Policy, func(ctx context.Context, extra float64) (float64, error) {
		nearest := l.transferIn(ctx, c.region, Transfer{Bucket: c.bucket(), Op: Read})
		if nearest.err != nil {
			return 0, notApplied(nearest.err)
		}
		var err error
		if extra > 0 {
			err = l.chargeExtra(ctx, c, extra)
		} else {
			var refunded float64
			refunded, err = l.refundTokens(ctx, c, -extra, nearest.Level)
			extra = -refunded
		}
		if err != nil {
			return 0, err
		}
		l.announceCorrection(ctx, c, extra, nearest.Level)
		return extra, nil
	}), nil
}

// refundTokens returns tokens to a bucket and reports how many found room.
func (l *Limiter) refundTokens(ctx context.Context, c *charge, tokens float64, nearest Level) (float64, error) {
	deposit, regions := Transfer{Bucket: c.bucket(), Op: Deposit, Amount: tokens}, l.holders(c)
	// A small refund stays here. One that would overflow this part, or take it out of debt
	// ahead of the others, goes to all regions.
	if len(regions) == 1 && c.subBuckets == 1 || nearest.Left >= 0 && tokens <= min(l.rebalanceGap(deposit.Bucket), c.share*c.Capacity-nearest.Left) {
		return l.depositInTurn(ctx, deposit, regions)
	}
	return l.depositEvenly(ctx, deposit, l.surveyAtRest(ctx, deposit.Bucket, regions).answered()), nil
}

// chargeExtra takes tokens from all parts of a bucket. The shortfall becomes a debt that the
// regions divide by their shares, so that all of them pay it off at the same moment.
func (l *Limiter) chargeExtra(ctx context.Context, c *charge, owed float64) error {
	b, regions := c.bucket(), l.holders(c)
	nearest := l.transferIn(ctx, regions[0], Transfer{Bucket: b, Op: Withdraw, Amount: owed})
	if nearest.err != nil {
		return nearest.err
	}
	owed -= nearest.Moved
	debtors := levels{nearest}
	// Each pass either collects everything or finds another empty part.
	for lenders := regions[1:]; owed > epsilon && len(lenders) > 0; {
		each := owed / float64(len(lenders))
		replies := l.transferAll(ctx, lenders, Transfer{Bucket: b, Op: Withdraw, Amount: each})
		lenders = nil
		for _, r := range replies.answered() {
			if owed -= r.Moved; r.Moved < each-epsilon/float64(len(regions)) {
				debtors = append(debtors, r)
			} else {
				lenders = append(lenders, r.region)
			}
		}
	}
	if owed <= epsilon {
		return nil
	}
	shares, results := debtors.sum().Share, slices.Clone(debtors)
	parallel(debtors, func(i int, r regionLevel) {
		results[i] = l.transferIn(ctx, r.region, Transfer{Bucket: b, Op: Debit, Amount: owed * r.Share / shares})
	})
	if len(debtors) > 1 {
		l.offsetDebt(ctx, b, results.answered())
		l.work.Go(func() {
			if l.sleep(peerTimeout(c.Policy)) {
				l.offsetDebt(context.Background(), b, l.survey(context.Background(), b, regions).answered())
			}
		})
	}
	for _, r := range results {
		if r.err != nil {
			return partlyApplied(r.err)
		}
	}
	return nil
}

// offsetDebt evens out the parts of a bucket in debt. Tokens that were in transit or in a lease
// when the debt was charged arrive in one part, which would then admit checks too early.
func (l *Limiter) offsetDebt(ctx context.Context, b Bucket, parts levels) {
	total := parts.sum()
	mean := total.Left / total.Share
	if !slices.ContainsFunc(parts, func(r regionLevel) bool { return r.Left < 0 && r.Left < r.Share*mean-0.25 }) {
		return
	}
	parts = l.transferAll(ctx, parts.regions(), Transfer{Bucket: b, Op: Withdraw, Amount: maxDebt, Keep: mean}).answered()
	l.depositEvenly(ctx, Transfer{Bucket: b, Op: Deposit, Amount: parts.sum().Moved}, parts)
}

// announceCorrection updates estimates, replicas and cached denials. before is this region's
// level before the correction. Near the limit, all regions know of it when the call returns.
func (l *Limiter) announceCorrection(ctx context.Context, c *charge, extra float64, before Level) {
	if c.Policy.Scope == quota.Replicated {
		l.replicate(c.bucket(), extra)
	}
	nearLimit := before.Left-math.Abs(extra) < c.share*c.Capacity/10
	if nearLimit && extra < 0 {
		l.notifyRegion(ctx, Notice{Key: c.Key})
	}
	if !c.tracking.Enabled() {
		if nearLimit && extra < 0 {
			l.transferAll(ctx, l.holders(c)[1:], Transfer{Bucket: c.bucket(), Op: Report, Amount: extra})
		}
		return
	}
	tally := quota.Tally{Kind: quota.SpentHere, Amount: extra}
	if nearLimit {
		tally.Kind = quota.CorrectedHere
	}
	after := l.tally(ctx, c.bucket(), &c.placement, tally)
	l.report(ctx, c.bucket(), &c.placement, after.Estimate.Report)
	l.rebalanceIfLow(c, after.Left, after.Estimate.Total)
}
