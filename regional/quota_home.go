package regional

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weirhq/weir/quota"
)

// QuotaRequest asks a key's home region to decide a check near the end of a quota.
type QuotaRequest struct {
	Account quota.Account
	Cost    int64
	// FailClosed denies the check when a region does not answer.
	FailClosed bool
}

// QuotaDecision answers a QuotaRequest.
type QuotaDecision struct {
	// Admitted says that the cost is charged.
	Admitted bool
	// Incomplete says that onStoreFailure decided, because a region did not answer.
	Incomplete bool
	// Record as the home region knows it; empty if the decision involved no sync.
	Record quota.Record
}

// DecideQuota charges a cost, syncs the record with all regions, and returns the cost unless the
// total still fits. Several regions may do this at once; a home only keeps them from denying each other.
func (l *Limiter) DecideQuota(ctx context.Context, r QuotaRequest) (QuotaDecision, error) {
	d, err := l.decideHere(ctx, r)
	if d.Admitted && ctx.Err() != nil { // the asking region will not receive the answer
		l.returnUnits(context.WithoutCancel(ctx), r.Account, r.Cost)
		d.Admitted = false
	}
	return d, err
}

// decideHere is DecideQuota for a check of this node. The end of ctx leaves the sync incomplete.
func (l *Limiter) decideHere(ctx context.Context, r QuotaRequest) (QuotaDecision, error) {
	result, err := l.chargeRecord(ctx, quota.Charge{Account: r.Account}, r.Cost)
	if err != nil {
		return QuotaDecision{}, err
	}
	if !result.OK {
		return QuotaDecision{}, nil
	}
	synced, err := l.joinSync(ctx, r.Account)
	// Later charges of this writer decide after this one, so neither they nor their returns count here.
	atCharge := quota.Record{}.Merge(synced.Record)
	atCharge.Writers[synced.Version.Writer] = result.Receipt.Own
	fits := err != nil || atCharge.Remaining(r.Account.Limit) >= 0
	d := QuotaDecision{Incomplete: fits && (err != nil || len(synced.missing) > 0), Record: synced.Record}
	d.Admitted = fits && (!d.Incomplete || !r.FailClosed)
	if !d.Admitted {
		d.Record = d.Record.Merge(l.returnUnits(context.WithoutCancel(ctx), r.Account, r.Cost))
	}
	l.quotas.syncs.add(job{Usage: quota.Usage{Account: r.Account}, urgent: true})
	return d, nil
}

// resolve has the home region decide.
func (calendarQuota) resolve(ctx context.Context, l *Limiter, c *charge) {
	if c.Policy.BorrowWait != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, borrowWait(c.Policy))
		defer cancel()
	}
	if ctx.Err() != nil {
		l.decideAlone(ctx, c)
		return
	}
	r := QuotaRequest{Account: c.entry.Quota.Account, Cost: int64(c.entry.Cost), FailClosed: c.onFailure == quota.Closed}
	d, err := l.askHome(ctx, r)
	if err != nil {
		l.fallBack(ctx, []*charge{c}, err)
		return
	}
	c.source, c.wait = ByHome, c.periodWait()
	if !d.Record.Empty() {
		c.remaining = float64(d.Record.Remaining(r.Account.Limit))
	} else if d.Admitted { // the sync was cut short
		c.remaining -= c.entry.Cost
	}
	switch {
	case d.Admitted:
		c.state = charged
	case d.Incomplete:
		c.source, c.wait = ByFailure, failureWait
	default:
		c.remaining = min(c.remaining, c.need-1)
		l.quotas.syncs.add(job{Usage: quota.Usage{Account: r.Account, Denied: true}, deniedCost: r.Cost, urgent: true})
	}
	if d.Incomplete {
		l.Metrics.unconfirmed.Inc()
	}
}

// lateDecision is how long a home's answer is still expected after its check has gone on without it.
const lateDecision = 4 * time.Second

var errStoppedWaiting = errors.New("stopped waiting for the decision")

// awaitDecision waits for a decision until ctx ends. The decision runs on, and if it
// admits too late, its charge is returned so that the check is not billed twice.
func (l *Limiter) awaitDecision(ctx context.Context, r QuotaRequest, decide func(context.Context, QuotaRequest) (QuotaDecision, error)) (QuotaDecision, error) {
	type reply struct {
		decision QuotaDecision
		err      error
	}
	replies, left := make(chan reply), make(chan struct{})
	l.work.Go(func() {
		ctx := context.WithoutCancel(ctx)
		d, err := decide(ctx, r)
		select {
		case replies <- reply{d, err}:
		case <-left:
			if d.Admitted {
				l.returnUnits(ctx, r.Account, r.Cost)
			}
		}
	})
	select {
	case <-ctx.Done():
		close(left)
		return QuotaDecision{}, errStoppedWaiting
	case got := <-replies:
		return got.decision, got.err
	}
}

// askHome asks the key's home among the regions that answer, and decides here if it cannot be reached.
func (l *Limiter) askHome(ctx context.Context, r QuotaRequest) (QuotaDecision, error) {
	home := pick(append(slices.DeleteFunc(l.otherRegions(), l.isSilent), l.Region), quota.Slot(r.Account.Key))
	// A caller with little time saves the round trip to the home.
	if deadline, ok := ctx.Deadline(); home == l.Region || ok && time.Until(deadline) < quota.DefaultBorrowWait {
		return l.decideHere(ctx, r)
	}
	timeout := 2 * peerTimeout(l.policy(r.Account.Policy))
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	d, err := l.awaitDecision(waiting, r, func(ctx context.Context, r QuotaRequest) (QuotaDecision, error) {
		calling, cancel := context.WithTimeout(ctx, timeout+lateDecision)
		defer cancel()
		d, err := l.regionPeers().DecideQuota(calling, home, r)
		if l.Metrics.asked(home, err); !d.Record.Empty() && (!d.Admitted || d.Incomplete) {
			// The home's sync brought its charge here, but not the return.
			_, _ = l.updateRecord(ctx, quota.Update{Account: r.Account, Merge: d.Record})
		} else if err != nil && !errors.Is(err, quota.ErrNotApplied) && !storeTimedOut(err) { // the failure mode counts the latter
			l.Metrics.unknownOutcomes.Inc()
		}
		return d, err
	})
	switch {
	case err == nil:
		return d, nil
	case storeTimedOut(err): // the charge usually lands after all, so it is not made again
		l.quotas.syncs.add(job{Usage: quota.Usage{Account: r.Account}, urgent: true}) // finds out whether the home is silent
		return d, err
	}
	homeMayHaveCharged := errors.Is(err, errStoppedWaiting)
	d, err = l.decideHere(ctx, r)
	d.Incomplete = d.Incomplete || homeMayHaveCharged && !d.Admitted // the check may have been denied by its own charge
	return d, err
}

func storeTimedOut(err error) bool {
	return errors.Is(err, quota.ErrUnavailable) && !errors.Is(err, quota.ErrNotApplied)
}

// decideAlone decides an uncertain charge whose caller cannot wait for the other regions,
// like one after an incomplete sync.
func (l *Limiter) decideAlone(ctx context.Context, c *charge) {
	l.Metrics.unconfirmed.Inc()
	if c.onFailure == quota.Closed {
		c.source, c.wait = ByFailure, failureWait
		return
	}
	alone := *c.entry.Quota
	alone.Regions = 1
	c.entry.Quota = &alone
	l.chargeStore(ctx, [][]*charge{{c}})
}
