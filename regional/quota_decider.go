package regional

import (
	"context"
	"errors"
	"time"

	"github.com/weirhq/weir/internal/model/mark"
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
	// Terms of the check.
	Terms quota.Terms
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
	d, err := l.records.Decider.DecideQuota(ctx, records.Request(r))
	return QuotaDecision(d), err
}

// SyncQuota merges a record into this region's copy and returns the result.
func (l *Limiter) SyncQuota(ctx context.Context, u quota.Usage) (quota.Record, error) {
	if u.Record.Granted > 0 {
		defer l.floods.Forget(u.Account.Key)
	}
	return l.records.Syncer.SyncQuota(ctx, u)
}

// resolve asks the other copies of the record. It leaves the charge pending if the store can now decide.
func (qs *quotaStages) resolve(ctx context.Context, c *charge) {
	q := c.entry.Quota
	canSync, hurried := qs.records.Regions().CanSync(ctx), qs.records.Regions().IsHurried(ctx)
	if c.Policy.BorrowWait != nil {
		if c.quota.waitEnds.IsZero() {
			c.quota.waitEnds = time.Now().Add(cluster.BorrowWait(c.Policy))
		}
		// A caller who waits as long as the policy does gets the policy's answer.
		deadline, ok := ctx.Deadline()
		if !ok || !deadline.Before(c.quota.waitEnds) || cluster.BorrowWait(c.Policy) == 0 {
			canSync, hurried = true, false
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, c.quota.waitEnds, records.ErrBorrowWait)
		defer cancel()
	}
	if c.mayOutwaitStore() {
		q.Patient = true
		qs.records.Decider.NoteWaiting(c.Key)
	}
	r := records.Request{Account: q.Account, Cost: int64(c.entry.Cost), FailClosed: c.onFailure == quota.Closed, Terms: q.Terms}
	switch {
	case c.source == ByFailure:
		qs.decideHeld(ctx, c, false)
	case c.quota.awaitsReturns && r.Cost == 0:
		c.state = charged
	case c.quota.awaitsReturns:
		c.state = pending
		q.Force = true
	case c.quota.uncompared:
		qs.compare(ctx, c, canSync)
	case hurried && qs.mayOverdraw(c):
		c.state, c.quota.overdraws, q.Cautious = pending, true, false
		q.Wanted = mark.Wanted{Marks: true, Overdraft: true}
	case c.quota.hurried, !canSync && !qs.records.Regions().Partitioned():
		c.leaveUndecided()
	case !canSync || ctx.Err() != nil:
		qs.decideAlone(ctx, c)
	default:
		qs.askDecider(ctx, c, r)
	}
}

// mayOutwaitStore reports whether a charge waits for a slow store while checks of its record wait for other regions.
// A flood at the end of an open quota is expensive enough to slow the store down, and must not pass for that reason.
func (c *charge) mayOutwaitStore() bool {
	return c.Policy.OnStoreFailure == quota.Open && c.Policy.BorrowWait == nil
}

// mayOverdraw reports whether the store has yet to be asked to admit a charge beyond the region's allowance.
func (qs *quotaStages) mayOverdraw(c *charge) bool {
	permitted := c.onFailure != quota.Closed && (c.Policy.Overdraft == nil || *c.Policy.Overdraft)
	return permitted && !c.quota.overdraws && c.remaining >= c.need && qs.records.Regions().AllSupportLives()
}

func (qs *quotaStages) compare(ctx context.Context, c *charge, canWait bool) {
	if !canWait { // the comparison runs on, for the retry
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		cancel()
	}
	if err := qs.records.Syncer.Compare(ctx, c.entry.Quota.Account); err != nil && ctx.Err() != nil && !errors.Is(context.Cause(ctx), records.ErrBorrowWait) {
		// Each region is safe within its fraction, unless it has lost the record or the limit has fallen.
		if c.onFailure == quota.Closed || c.quota.marks.Outdated {
			c.leaveUndecided()
			return
		}
		c.quota.hurried = true
	}
	c.state, c.entry.Quota.Cautious = pending, false
}

// leaveUndecided denies a check whose caller cannot wait for the other regions. The sync that
// follows renews this region's fraction, so a retry passes unless it needs an overdraft and may have none.
func (c *charge) leaveUndecided() {
	c.source, c.wait, c.quota.urgent = ByDeadline, quota.DefaultBorrowWait, true
	c.quota.marks.Given = nil // this copy may lack earlier grants
	q := c.entry.Quota
	if unreachable := int64(c.need) * int64(q.Regions); !c.quota.uncompared && int64(c.remaining) < unreachable {
		c.quota.noRoom = c.remaining < c.need // a deadline alone must not cost the customer credits
		if usedUp := max(int64(q.Regions), q.Account.Limit/100) + 1; int64(c.remaining) < usedUp && !c.quota.overdraws {
			c.quota.deniedBelow = min(unreachable, usedUp)
		}
		if c.remaining < c.need { // the sync that follows drops this denial if it finds a top-up
			c.quota.deniedBelow = max(c.quota.deniedBelow, int64(c.need))
		}
	}
}

func (qs *quotaStages) askDecider(ctx context.Context, c *charge, r records.Request) {
	d, err := qs.records.Decider.Ask(ctx, r)
	switch {
	case errors.Is(err, records.ErrUndecided):
		c.leaveUndecided()
	case err != nil:
		qs.charger.fallBack(ctx, []*charge{c}, err)
	default:
		qs.applyDecision(c, &d)
	}
}

func (qs *quotaStages) applyDecision(c *charge, d *records.Decision) {
	c.source, c.quota.urgent = ByHome, true
	if !d.Record.Empty() {
		c.quota.marks.Given = new(d.Record.Granted + d.Record.Waived)
		c.remaining = float64(d.Record.Remaining(c.entry.Quota.Account.Limit))
	} else if d.Admitted { // the sync was cut short
		c.remaining -= c.entry.Cost
	}
	qs.sawBalance(c)
	switch {
	case d.Admitted:
		c.state = charged
	case d.Incomplete:
		c.source, c.wait = ByFailure, cluster.FailureWait
	default:
		c.remaining = min(c.remaining, c.need-1)
		c.exhaust(qs.now())
	}
	if d.Incomplete {
		qs.metrics.Unconfirmed.Inc()
	}
}

// decideAlone decides an uncertain charge like one after an incomplete sync: its policy
// does not wait for the other regions, or its caller cannot and one of them is silent.
func (qs *quotaStages) decideAlone(ctx context.Context, c *charge) {
	qs.metrics.Unconfirmed.Inc()
	if c.onFailure == quota.Closed {
		c.source, c.wait = ByFailure, cluster.FailureWait
		return
	}
	alone := *c.entry.Quota
	alone.Regions, c.quota.overdraws = 1, false
	c.entry.Quota = &alone
	qs.charger.chargeStore(ctx, [][]*charge{{c}})
}
