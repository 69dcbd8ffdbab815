package tokens

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/batch"
	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// Each region keeps an estimate of the whole bucket beside its own part, and reports what it
// spends to the others. Moving tokens does not change an estimate, so borrowing causes no jumps.
// A lost report shows as a difference from the sum of the parts, and reconcile repairs it.
// See docs/design/buckets.md.

const (
	// maxImbalance is how far, as a fraction of the capacity, all parts together may fall below their
	// shares of the estimate. Beyond that they borrow ahead, or the fuller parts would waste their refill.
	maxImbalance = 0.08
	// maxDrift is the error of an estimate, as a fraction of the capacity, that needs no repair.
	maxDrift = 0.05
	// reconcilePause lets tokens and reports in transit arrive before an estimate is measured.
	reconcilePause = 700 * time.Millisecond
	// reconcileSurveys, surveyPause apart, make it unlikely that a customer who keeps borrowing has tokens in transit at each.
	reconcileSurveys = 4
	surveyPause      = 250 * time.Millisecond
	// reportEvery is how long a node collects reports before it sends them.
	reportEvery = 40 * time.Millisecond
	// patience is how long a call for a slow key may wait for others to share its request.
	patience = 200 * time.Millisecond
	// A key is slow if its report is of at most what refills in slowSeconds.
	slowSeconds = 3
	// tallyEvery is how often a node writes the estimate of a leased or spread bucket.
	tallyEvery = 50 * time.Millisecond
)

// estimates is the node's work on the estimates in its region's store.
type estimates struct {
	reconciling sync.Map                          // set of store keys
	buffers     sync.Map                          // *tallyBuffer by store key
	due         *batch.Collector[Bucket, float64] // spending to report
}

// Remaining extends the result for this region's part to the whole bucket, and
// borrows ahead when the part runs low.
func (k *Bank) Remaining(c *cluster.Placed, a Attempt, r *quota.Result) float64 {
	estimate, own := r.Estimate, r.Left
	if !a.Leased {
		own *= float64(c.SubBuckets)
	}
	switch {
	case estimate.Known && !isLoneCheck(c, a, own, estimate):
		k.reportLater(bucket(c), estimate.Report)
	case estimate.Known || !c.Tracking.Enabled():
	case c.Follows: // a stranded copy keeps no estimate
		return own
	default:
		estimate = k.countBuffered(c, a)
	}
	if estimate.Known {
		remaining := estimate.Total
		if c.SubBuckets == 1 {
			remaining = max(remaining, min(own, own/c.Share))
		}
		if a.Charged {
			k.rebalanceIfLow(c, a.Need, own, estimate.Total)
		}
		return remaining
	}
	elsewhere := (1 - c.Share) * c.Capacity
	if q := k.queues.find(c.Key); q != nil && q.ranShort.Load() {
		elsewhere = q.elsewhere(c.Share)
		if a.Charged && own < c.Share*c.Capacity/2 {
			k.borrowAhead(c, a.Need, q)
		}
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

func (k *Bank) rebalanceIfLow(c *cluster.Placed, need, own, total float64) {
	if c.Share < 1 && k.belowShare(bucket(c), c.Share, own, total) {
		k.borrowAhead(c, need, k.queues.get(bucket(c)))
	}
}

func (k *Bank) belowShare(b Bucket, share, own, total float64) bool {
	return own < share*total-k.rebalanceGap(b)
}

// rebalanceGap is the tokens by which one part may differ from its share. All regions but one can be low at once.
func (k *Bank) rebalanceGap(b Bucket) float64 {
	return (maxImbalance*b.Capacity + 2) / float64(max(2, len(k.self.Active())-1))
}

// tally changes the estimate in this region's store. After a failure the estimate is unknown.
func (k *Bank) tally(ctx context.Context, b Bucket, place *cluster.Placement, t quota.Tally) quota.Balance {
	if !place.Tracking.Enabled() {
		return quota.Balance{}
	}
	if place.Follows {
		level, _ := k.step(ctx, b, func(v *home.Visit) { v.Tally = t })
		return level.Balance
	}
	loan := Transfer{Bucket: b, Op: Read}.loanFor(place.Share, place.RefillShare())
	if place.SubBuckets > 1 && (t.Kind == quota.SpentHere || t.Kind == quota.CorrectedHere) {
		loan.Want = t.Amount // no check spends this key's tokens; they show how much of the spending has refilled
	}
	balance, _ := k.lendTracked(ctx, loan, place.Tracking, t)
	return balance
}

// countSpent counts tokens that were spent outside a tracked Take.
func (k *Bank) countSpent(b Bucket, place *cluster.Placement, tokens float64) quota.Estimate {
	estimate := k.tally(context.Background(), b, place, quota.Tally{Kind: quota.SpentHere, Amount: tokens}).Estimate
	k.reportLater(b, estimate.Report)
	return estimate
}

// tallyBuffer collects a node's spending on a hot key for tallyEvery.
type tallyBuffer struct {
	mu       sync.Mutex
	estimate quota.Estimate
	spent    float64
	closed   bool
}

// countBuffered is countSpent for leased and spread buckets, which must not touch one key per check.
func (k *Bank) countBuffered(c *cluster.Placed, a Attempt) quota.Estimate {
	spent := 0.0
	if a.Charged {
		spent = a.Cost
	}
	fresh := &tallyBuffer{}
	fresh.mu.Lock()
	defer fresh.mu.Unlock()
	for {
		stored, loaded := k.estimates.buffers.LoadOrStore(c.Key, fresh)
		if !loaded {
			break
		}
		buffer, _ := stored.(*tallyBuffer)
		if estimate, ok := buffer.add(spent); ok {
			return estimate
		}
	}
	b, place := bucket(c), c.Placement
	fresh.estimate = k.countSpent(b, &place, spent)
	k.work.Go(func() {
		k.work.Sleep(tallyEvery)
		fresh.mu.Lock()
		defer fresh.mu.Unlock()
		if fresh.closed = true; fresh.spent > 0 {
			k.countSpent(b, &place, fresh.spent)
		}
		k.estimates.buffers.Delete(b.Key)
	})
	return fresh.estimate
}

func (t *tallyBuffer) add(spent float64) (estimate quota.Estimate, open bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.spent += spent
	t.estimate.Total -= spent
	return t.estimate, !t.closed
}

// reportLater collects reports for reportEvery, so that a burst costs one and many keys share a batch.
func (k *Bank) reportLater(b Bucket, spent float64) {
	if spent == 0 {
		return
	}
	k.estimates.due.Update(func(due map[Bucket]float64) { due[b] += spent })
}

func (k *Bank) sendReports(due map[Bucket]float64) {
	for b, spent := range due {
		place := k.placeBucket(k.self.Policy(b.Policy), b)
		ctx := context.Background()
		if spent > 0 && spent <= slowSeconds*b.Refill {
			ctx = batch.WithPatience(ctx, patience)
		}
		k.work.TryGo(func() { k.report(ctx, b, &place, spent) })
	}
}

// report tells the other regions what this one spent, and compares their parts with the estimate.
func (k *Bank) report(ctx context.Context, b Bucket, place *cluster.Placement, spent float64) {
	if spent == 0 {
		return
	}
	others := k.transferAll(ctx, k.lenders(k.self.Policy(b.Policy)), Transfer{Bucket: b, Op: Report, Amount: spent, Message: home.Message{Step: home.Spend}})
	own := k.transferIn(ctx, k.self.Region, Transfer{Bucket: b, Op: Read})
	if excess, ok := append(levels{own}, others...).estimateExcess(); ok {
		k.checkEstimate(b, place, excess)
	}
}

// estimateExcess returns by how much the first region's estimate exceeds the sum of the parts,
// apart from spending that is not yet due to be reported. It needs an answer from every region's part.
func (all levels) estimateExcess() (excess float64, ok bool) {
	estimate := all[0].Estimate
	complete := !slices.ContainsFunc(all, func(r regionLevel) bool { return r.err != nil || r.Role != home.Part })
	return estimate.Total - all[1:].sum().Estimate.Unreported - all.sum().Left, estimate.Known && complete
}

func drifted(b Bucket, excess float64) bool { return math.Abs(excess) > maxDrift*b.Capacity+2 }

// checkEstimate starts a repair when an observation contradicts the estimate.
func (k *Bank) checkEstimate(b Bucket, place *cluster.Placement, excess float64) {
	if place.Tracking.Enabled() && drifted(b, excess) {
		place := *place
		k.work.TryGo(func() { k.reconcile(context.Background(), b, &place) })
	}
}

// reconcile corrects the estimate if several surveys find it wrong. Tokens in transit are in no
// part, so the survey that found most is the best one. A report in transit looks like a lost one, but
// is subtracted when it arrives. The most spent between two surveys is therefore left uncorrected.
func (k *Bank) reconcile(ctx context.Context, b Bucket, place *cluster.Placement) {
	if _, running := k.estimates.reconciling.LoadOrStore(b.Key, true); running {
		return
	}
	defer k.estimates.reconciling.Delete(b.Key)
	least, total, inTransit, pause := math.Inf(1), 0.0, 0.0, reconcilePause
	for i := range reconcileSurveys {
		if !k.work.Sleep(pause) {
			return
		}
		pause = surveyPause
		parts := k.survey(ctx, b, append([]string{k.self.Region}, k.lenders(k.self.Policy(b.Policy))...))
		excess, ok := parts.estimateExcess()
		if !ok || !drifted(b, excess) {
			return
		}
		if i > 0 {
			inTransit = max(inTransit, total-parts[0].Estimate.Total)
		}
		least, total = min(least, excess), parts[0].Estimate.Total
	}
	if least > 0 {
		least = max(0, least-inTransit)
	}
	k.tally(ctx, b, place, quota.Tally{Kind: quota.Measured, Amount: total - least})
}
