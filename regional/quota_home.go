package regional

import (
	"context"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/records"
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
	d, err := l.records.DecideQuota(ctx, records.Request(r))
	return QuotaDecision(d), err
}

// SyncQuota merges a record into this region's copy and returns the result.
func (l *Limiter) SyncQuota(ctx context.Context, u quota.Usage) (quota.Record, error) {
	return l.records.SyncQuota(ctx, u)
}

// resolve has the home region decide.
func (calendarQuota) resolve(ctx context.Context, l *Limiter, c *charge) {
	if c.Policy.BorrowWait != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, cluster.BorrowWait(c.Policy))
		defer cancel()
	}
	if ctx.Err() != nil {
		l.decideAlone(ctx, c)
		return
	}
	r := records.Request{Account: c.entry.Quota.Account, Cost: int64(c.entry.Cost), FailClosed: c.onFailure == quota.Closed}
	d, err := l.records.AskHome(ctx, r)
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
		c.source, c.wait = ByFailure, cluster.FailureWait
	default:
		c.remaining = min(c.remaining, c.need-1)
		l.records.Denied(r.Account, r.Cost, true)
	}
	if d.Incomplete {
		l.metrics.Unconfirmed.Inc()
	}
}

// decideAlone decides an uncertain charge whose caller cannot wait for the other regions,
// like one after an incomplete sync.
func (l *Limiter) decideAlone(ctx context.Context, c *charge) {
	l.metrics.Unconfirmed.Inc()
	if c.onFailure == quota.Closed {
		c.source, c.wait = ByFailure, cluster.FailureWait
		return
	}
	alone := *c.entry.Quota
	alone.Regions = 1
	c.entry.Quota = &alone
	l.chargeStore(ctx, [][]*charge{{c}})
}
