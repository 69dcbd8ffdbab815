package parts

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// A move of the shares changes each part by its growth times its estimate. That keeps the tokens'
// sum only if every region applies every report, under shares that sum to 1. The sender of a report
// sees in the replies where either fails. It corrects the tokens for the share that no region held,
// and keeps the report for the regions that missed it. See docs/design/buckets.md.

const (
	// reportEvery is how long a node collects reports before it sends them.
	reportEvery = 40 * time.Millisecond
	// patience is how long a call for a slow key may wait for others to share its request.
	patience = 200 * time.Millisecond
	// A key is slow if its report is of at most what refills in slowSeconds.
	slowSeconds = 3
	// shareRounding is how far from 1 the shares of a limit can sum without any disagreement.
	shareRounding = 1e-6
)

// Unheld returns what a sum of shares lacks of 1. It is negative if regions hold more than the limit.
func Unheld(held float64) float64 {
	if math.Abs(1-held) < shareRounding {
		return 0
	}
	return 1 - held
}

// ReportLater collects reports for reportEvery, so that a burst costs one and many keys share a batch.
func (e *Estimates) ReportLater(b Bucket, spent float64) {
	if spent == 0 {
		return
	}
	e.due.Update(func(due map[Bucket]float64) { due[b] += spent })
}

func (e *Estimates) sendReports(due map[Bucket]float64) {
	for b, spent := range due {
		place := e.parts.PlaceBucket(e.parts.self.Policy(b.Policy), b)
		e.parts.work.TryGo(func() { e.report(context.Background(), b, &place, spent) })
	}
}

func reportOf(b Bucket, spent float64) Transfer {
	return Transfer{Bucket: b, Op: Report, Amount: spent, Message: home.Message{Step: home.Spend}}
}

// report tells the other regions what this one spent, and compares their parts with the estimate.
func (e *Estimates) report(ctx context.Context, b Bucket, place *cluster.Placement, spent float64) {
	if spent == 0 {
		return
	}

	request := reportOf(b, spent)
	if spent > 0 && spent <= slowSeconds*b.Refill {
		request.Patience = patience
	}

	policy := e.parts.self.Policy(b.Policy)
	others := e.parts.TransferAll(ctx, e.parts.Lenders(policy), request)
	all := append(Replies{e.parts.TransferHere(ctx, Transfer{Bucket: b, Op: Read})}, others...)

	// A home has all tokens whatever the shares, and its end restarts every estimate. A voter keeps its own if the claim loses.
	thawed := make(Replies, len(all))
	for i, r := range all {
		thawed[i] = r.thawed()
	}
	movesWithShares := place.Tracking.StoresShare || place.Shareless
	if movesWithShares && policy.Shared() && e.parts.allParts(thawed.answered()) {
		e.account(ctx, b, spent, place.Share, thawed)
	}

	if excess, ok := e.excess(all); ok {
		e.Check(b, place, excess)
	}
}

// account makes up for the regions that applied a report under an outdated share, or not at all.
// all begins with this region, which held ownShare.
func (e *Estimates) account(ctx context.Context, b Bucket, spent, ownShare float64, all Replies) {
	held := ownShare
	missing := e.parts.self.OtherExpected()
	for _, r := range all[1:] {
		if appliesReports(r) {
			held += r.Share
			missing = slices.DeleteFunc(missing, func(region string) bool { return region == r.Region })
		}
	}

	unheld := Unheld(held) * spent
	debtors := e.mayHoldShares(all[1:])
	if len(debtors) == 0 {
		e.correct(ctx, b, unheld, all.answered())
	}
	if spent < 0 { // a refund only makes a later delivery smaller
		return
	}

	for _, region := range missing {
		r := missedReport{spent: spent, at: time.Now()}
		if slices.Contains(debtors, region) {
			r.owed = unheld / float64(len(debtors))
		}
		e.keep(region, b, r)
	}
}

// mayHoldShares returns the regions that most likely hold the share which the replies lack: the live ones
// that have failed, or else those that are lost. A retired region holds none.
func (e *Estimates) mayHoldShares(all Replies) []string {
	answered := all.answered().regions()
	holdsNone := func(region string) bool { return slices.Contains(answered, region) || e.parts.self.Retired(region) }

	if failed := slices.DeleteFunc(all.regions(), holdsNone); len(failed) > 0 {
		return failed
	}
	return slices.DeleteFunc(e.parts.self.OtherExpected(), holdsNone)
}

// appliesReports reports whether a region has answered, and keeps an estimate. One without a share may keep none.
func appliesReports(r Reply) bool { return r.Err == nil && (r.Share > 0 || r.Estimate.Known) }

// correct adds tokens to the parts of a bucket, or takes them from the nearest with a share if they are negative.
func (e *Estimates) correct(ctx context.Context, b Bucket, tokens float64, parts Replies) {
	nearest := slices.IndexFunc(parts, func(r Reply) bool { return r.Share > 0 })

	switch {
	case tokens > epsilon:
		e.parts.depositEvenly(ctx, Transfer{Bucket: b, Op: Deposit, Amount: tokens}, parts)
	case tokens < -epsilon && nearest >= 0:
		e.parts.TransferIn(ctx, parts[nearest].Region, Transfer{Bucket: b, Op: Debit, Amount: -tokens})
		e.parts.levelAfterFault(b)
	}
}
