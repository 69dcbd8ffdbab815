package regional

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/weirhq/weir/quota"
)

// Each region keeps an estimate of the whole bucket beside its own part, and reports what it
// spends to the others. Moving tokens does not change an estimate, so borrowing causes no jumps.
// A lost report shows as a difference from the sum of the parts, and reconcile repairs it.
// See docs/adr/0008-each-region-estimates-the-whole-bucket.md.

const (
	// maxImbalance is how far, as a fraction of the capacity, all parts together may fall below their
	// shares of the estimate. Beyond that they borrow ahead, or the fuller parts would waste their refill.
	maxImbalance = 0.08
	// maxDrift is the error of an estimate, as a fraction of the capacity, that needs no repair.
	maxDrift = 0.05
	// reconcilePause lets tokens and reports in transit arrive before an estimate is measured.
	reconcilePause = 700 * time.Millisecond
	// reportEvery is how long a node collects reports before it sends them.
	reportEvery = 40 * time.Millisecond
	// tallyEvery is how often a node writes the estimate of a leased or spread bucket.
	tallyEvery = 50 * time.Millisecond
)

// estimates is the node's work on the estimates in its region's store.
type estimates struct {
	reconciling sync.Map // set of store keys
	buffers     sync.Map // *tallyBuffer by store key

	mu  sync.Mutex
	due map[Bucket]float64 // spending to report; nil while there is none
}

// estimateRemaining extends the result for this region's part to the whole bucket, and
// borrows ahead when the part runs low.
func (l *Limiter) estimateRemaining(c *charge, r *quota.Result) {
	estimate, own := r.Estimate, r.Left
	if c.route != viaLease {
		own *= float64(c.subBuckets)
	}
	if estimate.Known {
		l.reportLater(c.bucket(), estimate.Report)
	} else if c.tracking.Enabled() {
		estimate = l.countBuffered(c)
	}
	if estimate.Known {
		c.remaining = estimate.Total
		if c.subBuckets == 1 {
			c.remaining = max(c.remaining, min(own, own/c.share))
		}
		if c.state == charged {
			l.rebalanceIfLow(c, own, estimate.Total)
		}
		return
	}
	elsewhere := (1 - c.share) * c.Capacity
	if q := l.queues.find(c.Key); q != nil {
		elsewhere = q.elsewhere(c.share)
		if c.state == charged && own < c.share*c.Capacity/2 {
			l.borrowAhead(c, q)
		}
	}
	c.remaining = min(c.Capacity, own+elsewhere)
}

func (l *Limiter) rebalanceIfLow(c *charge, own, total float64) {
	if c.share < 1 && l.belowShare(c.bucket(), c.share, own, total) {
		l.borrowAhead(c, l.queues.get(c.bucket()))
	}
}

func (l *Limiter) belowShare(b Bucket, share, own, total float64) bool {
	return own < share*total-l.rebalanceGap(b)
}

// rebalanceGap is the tokens by which one part may differ from its share. All regions but one can be low at once.
func (l *Limiter) rebalanceGap(b Bucket) float64 {
	return (maxImbalance*b.Capacity + 2) / float64(max(2, len(l.Peers.Regions())-1))
}

// tally changes the estimate in this region's store. After a failure the estimate is unknown.
func (l *Limiter) tally(ctx context.Context, b Bucket, place *placement, t quota.Tally) quota.Balance {
	if !place.tracking.Enabled() {
		return quota.Balance{}
	}
	loan := Transfer{Bucket: b, Op: Read}.loanFor(place.share)
	if place.subBuckets > 1 && (t.Kind == quota.SpentHere || t.Kind == quota.CorrectedHere) {
		loan.Want = t.Amount // no check spends this key's tokens; they show how much of the spending has refilled
	}
	balance, _ := l.lendTracked(ctx, loan, place.tracking, t)
	return balance
}

// countSpent counts tokens that were spent outside a tracked Take.
func (l *Limiter) countSpent(b Bucket, place *placement, tokens float64) quota.Estimate {
	estimate := l.tally(context.Background(), b, place, quota.Tally{Kind: quota.SpentHere, Amount: tokens}).Estimate
	l.reportLater(b, estimate.Report)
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
func (l *Limiter) countBuffered(c *charge) quota.Estimate {
	spent := 0.0
	if c.state == charged {
		spent = c.entry.Cost
	}
	fresh := &tallyBuffer{}
	fresh.mu.Lock()
	defer fresh.mu.Unlock()
	for {
		stored, loaded := l.estimates.buffers.LoadOrStore(c.Key, fresh)
		if !loaded {
			break
		}
		buffer, _ := stored.(*tallyBuffer)
		if estimate, ok := buffer.add(spent); ok {
			return estimate
		}
	}
	b, place := c.bucket(), c.placement
	fresh.estimate = l.countSpent(b, &place, spent)
	l.work.Go(func() {
		l.sleep(tallyEvery)
		fresh.mu.Lock()
		defer fresh.mu.Unlock()
		if fresh.closed = true; fresh.spent > 0 {
			l.countSpent(b, &place, fresh.spent)
		}
		l.estimates.buffers.Delete(b.Key)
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
func (l *Limiter) reportLater(b Bucket, spent float64) {
	if spent == 0 {
		return
	}
	l.estimates.mu.Lock()
	defer l.estimates.mu.Unlock()
	if l.estimates.due == nil {
		l.estimates.due = map[Bucket]float64{}
		l.work.Go(l.sendReports)
	}
	l.estimates.due[b] += spent
}

func (l *Limiter) sendReports() {
	l.sleep(reportEvery)
	l.estimates.mu.Lock()
	due := l.estimates.due
	l.estimates.due = nil
	l.estimates.mu.Unlock()
	for b, spent := range due {
		place := l.placeBucket(l.policy(b.Policy), b)
		l.bestEffort(func() { l.report(context.Background(), b, &place, spent) })
	}
}

// report tells the other regions what this one spent, and compares their parts with the estimate.
func (l *Limiter) report(ctx context.Context, b Bucket, place *placement, spent float64) {
	if spent == 0 {
		return
	}
	others := l.transferAll(ctx, l.lenders(l.policy(b.Policy)), Transfer{Bucket: b, Op: Report, Amount: spent})
	own := l.transferIn(ctx, l.Region, Transfer{Bucket: b, Op: Read})
	if excess, ok := append(levels{own}, others...).estimateExcess(); ok {
		l.checkEstimate(b, place, excess)
	}
}

// estimateExcess returns by how much the first region's estimate exceeds the sum of the parts,
// apart from spending that is not yet due to be reported. It needs an answer from every region.
func (all levels) estimateExcess() (excess float64, ok bool) {
	estimate := all[0].Estimate
	return estimate.Total - all[1:].sum().Estimate.Unreported - all.sum().Left, estimate.Known && len(all.answered()) == len(all)
}

func drifted(b Bucket, excess float64) bool { return math.Abs(excess) > maxDrift*b.Capacity+2 }

// checkEstimate starts a repair when an observation contradicts the estimate.
func (l *Limiter) checkEstimate(b Bucket, place *placement, excess float64) {
	if place.tracking.Enabled() && drifted(b, excess) {
		place := *place
		l.bestEffort(func() { l.reconcile(context.Background(), b, &place) })
	}
}

// reconcile corrects the estimate if two surveys find it wrong. Tokens in transit are in no
// part, so the survey that found more is the better one.
func (l *Limiter) reconcile(ctx context.Context, b Bucket, place *placement) {
	if _, running := l.estimates.reconciling.LoadOrStore(b.Key, true); running {
		return
	}
	defer l.estimates.reconciling.Delete(b.Key)
	least, total := math.Inf(1), 0.0
	for range 2 {
		if !l.sleep(reconcilePause) {
			return
		}
		parts := l.survey(ctx, b, append([]string{l.Region}, l.lenders(l.policy(b.Policy))...))
		excess, ok := parts.estimateExcess()
		if !ok || !drifted(b, excess) {
			return
		}
		least, total = min(least, excess), parts[0].Estimate.Total
	}
	l.tally(ctx, b, place, quota.Tally{Kind: quota.Measured, Amount: total - least})
}
