package regional

import (
	"context"
	"errors"
	"slices"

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
	// Record as the home region knows it.
	Record quota.Record
}

// DecideQuota charges a cost, syncs the record with all regions, and returns the cost unless the
// total still fits. Several regions may do this at once; a home only keeps them from denying each other.
func (l *Limiter) DecideQuota(ctx context.Context, r QuotaRequest) (QuotaDecision, error) {
	result, err := l.chargeRecord(ctx, quota.Charge{Account: r.Account}, r.Cost)
	if err != nil {
		return QuotaDecision{}, err
	}
	if !result.OK {
		known, _ := l.updateRecord(ctx, quota.Update{Account: r.Account}) // the denial holds without it
		return QuotaDecision{Record: known.Record}, nil
	}
	synced, err := l.syncRecord(ctx, r.Account)
	// Later charges of this writer decide after this one, so neither they nor their returns count here.
	atCharge := quota.Record{}.Merge(synced.Record)
	atCharge.Writers[synced.Version.Writer] = result.Receipt.Own
	fits := err != nil || atCharge.Remaining(r.Account.Limit) >= 0
	d := QuotaDecision{Incomplete: fits && (err != nil || len(synced.missing) > 0), Record: synced.Record}
	d.Admitted = fits && (!d.Incomplete || !r.FailClosed) && ctx.Err() == nil
	if !d.Admitted {
		d.Record = d.Record.Merge(l.returnUnits(context.WithoutCancel(ctx), r.Account, r.Cost))
	}
	l.quotas.syncs.add(job{Usage: quota.Usage{Account: r.Account}, urgent: true})
	return d, nil
}

// resolve has the home region decide. The decision runs to its end even if the caller
// cannot wait, so that its charge can be returned.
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
	type reply struct {
		QuotaDecision
		err error
	}
	replies, left := make(chan reply), make(chan struct{})
	l.work.Go(func() {
		ctx := context.WithoutCancel(ctx)
		d, err := l.askHome(ctx, r)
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
		l.decideAlone(ctx, c)
	case d := <-replies:
		if d.err != nil {
			l.fallBack(ctx, []*charge{c}, d.err)
			return
		}
		c.source, c.remaining, c.wait = ByHome, float64(d.Record.Remaining(r.Account.Limit)), c.periodWait()
		switch {
		case d.Admitted:
			c.state = charged
		case d.Incomplete:
			c.source, c.wait = ByFailure, failureWait
		default:
			c.remaining = min(c.remaining, c.need-1)
			l.quotas.syncs.add(job{Usage: quota.Usage{Account: r.Account, Denied: true}, deniedCost: r.Cost})
		}
		if d.Incomplete {
			l.Metrics.unconfirmed.Inc()
		}
	}
}

// askHome asks the key's home among the regions that answer, and decides here if that fails.
func (l *Limiter) askHome(ctx context.Context, r QuotaRequest) (QuotaDecision, error) {
	regions := append(slices.DeleteFunc(l.otherRegions(), l.isSilent), l.Region)
	if home := pick(regions, quota.Slot(r.Account.Key)); home != l.Region {
		waiting, cancel := context.WithTimeout(ctx, 2*peerTimeout(l.policy(r.Account.Policy)))
		defer cancel()
		d, err := l.regionPeers().DecideQuota(waiting, home, r)
		l.Metrics.asked(home, err)
		if err == nil {
			_, _ = l.updateRecord(ctx, quota.Update{Account: r.Account, Merge: d.Record}) // saves the next check a trip
			return d, nil
		}
		if !errors.Is(err, quota.ErrNotApplied) {
			l.Metrics.unknownOutcomes.Inc()
		}
	}
	return l.DecideQuota(ctx, r)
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
