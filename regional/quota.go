package regional

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/model/mark"
	"github.com/weirhq/weir/internal/model/source"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/adjust"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/observe"
	"github.com/weirhq/weir/regional/internal/records"
	"github.com/weirhq/weir/regional/internal/records/held"
	"github.com/weirhq/weir/regional/internal/records/leases"
	"github.com/weirhq/weir/regional/internal/records/spread"
)

// calendarQuota is the algorithm quota. The store admits a check that fits into this region's
// fraction of what is left, and denies one that exceeds the known total. Checks in between are
// uncertain; see quota_decider.go.
type calendarQuota struct{}

func (calendarQuota) plan(l *Limiter, c *charge, k *check)               { l.quotas.plan(c, k) }
func (calendarQuota) interpret(l *Limiter, c *charge, r quota.Result)    { l.quotas.interpret(c, r) }
func (calendarQuota) resolve(ctx context.Context, l *Limiter, c *charge) { l.quotas.resolve(ctx, c) }

// quotaStages takes the charge of a quota from its plan to its conclusion.
type quotaStages struct {
	self    *cluster.Self
	now     func() time.Time
	charger *charger
	records *records.Keeper
	metrics *observe.Metrics
}

// quotaProgress is the part of a charge that only quotas use.
type quotaProgress struct {
	// copy says whether this region's copy of the record can decide.
	copy copyState
	// found is what the other copies need of the record, as far as the answers have shown.
	found spread.State
	// marks are those of the store's last answer, and changes its writer's spent and returned units.
	marks   mark.Charge
	changes int64
	// waitEnds is when the policy's borrowWait ends; zero before the first wait.
	waitEnds time.Time
	// held is the charge in the node's memory, if a local quota admitted it while the store was down.
	held *held.Charge
	// leased is the charge in a lease. summed is the number of checks in the charge of a lease's sum, and otherwise 0.
	leased *leases.Taken
	summed int64

	// noRoom says that no retry will pass, so an overflow quota takes the cost.
	noRoom bool
	// deniedBelow is set when the quota counts as used up, which it does while less than this is left.
	deniedBelow int64
}

// copyState is what a check has learnt about this region's copy. It selects the step for an uncertain charge.
type copyState uint8

const (
	trusted     copyState = iota // it decides within the region's allowance
	uncompared                   // it may have been lost, and must be compared first
	unverified                   // it decides without that comparison, for which the caller could not wait
	behind                       // it lacks usage from an outage that has just ended
	unreachable                  // the store has failed, so the node holds the record
	unrecorded                   // the same, but the node had no room
)

// find notes that the record is at least in a state.
func (p *quotaProgress) find(s spread.State) { p.found = max(p.found, s) }

func (qs *quotaStages) plan(c *charge, k *check) {
	regions := len(qs.records.Copies.Regions.All())
	onlyCounts := c.Policy.Soft || c.Numbers.Unlimited
	// A shadow counts every request that passes, since it denies none.
	force := onlyCounts || (c.Policy.Shadow && !k.Look)
	_, attributes := k.customerOf(&c.Limit)
	planned := &struct { // one allocation
		quota.Charge
		plans [1]quota.Plan
	}{Charge: quota.Charge{
		Account: c.Account(attributes, k.at), Region: qs.self.Region, Regions: regions, Force: force,
		Cautious: qs.mayAskOtherCopies(c),
	}}
	q := &planned.Charge
	q.Wanted = mark.Wanted{Marks: true, Claim: q.Cautious}
	planned.plans[0] = quota.Plan{Policy: c.Policy.ID, Amount: quota.Amount{Limit: q.Account.Limit, Unlimited: q.Account.Unlimited}}
	q.Terms = quota.Terms{At: k.at, Plans: planned.plans[:], Zone: c.PeriodAt(k.at).Zone, Start: q.Account.Start, End: q.Account.End}
	c.Placement = cluster.Placement{Region: qs.self.Region, Share: 1 / float64(regions), SubBuckets: 1}
	c.Key, c.entry.Key, c.entry.Quota = q.Account.Key, q.Account.Key, q
	if onlyCounts {
		c.need = 0
	}
	if force {
		c.onFailure = quota.Open
	}
	q.Patient = c.mayOutwaitStore() && qs.records.Known.JustWaited(c.Key)
	q.Wanted.Probe = qs.needsProbe(c)
	if qs.mayUseLease(c, k) {
		c.route = viaLease
	}
}

// mayAskOtherCopies reports whether the record has other copies, and the policy waits for them.
func (qs *quotaStages) mayAskOtherCopies(c *charge) bool {
	return qs.records.Copies.HasOthers() && cluster.BorrowWait(c.Policy) > 0
}

func (qs *quotaStages) interpret(c *charge, r quota.Result) {
	if qs.isLeased(c) {
		qs.renewLease(c, r)
	}
	if c.source == ByFailure {
		qs.interpretFailure(c)
		return
	}
	if c.isProbe() {
		c.quota.copy = behind
		c.state = uncertain
		return
	}

	q := c.entry.Quota
	c.noteReceipt(&r)
	qs.sawBalance(c, q.Wanted.Held)
	if c.state == charged && c.entry.Cost > 0 {
		qs.records.Known.Recent.SawCharge(q, &r.Receipt)
		if q.Wanted.Overdraft {
			qs.metrics.QuotaOverdrafts.Inc()
		}
	}

	mayFitTotal := c.remaining >= c.need || c.quota.copy != trusted
	shadowOverLimit := c.Policy.Shadow && c.need > 0 && r.Left < 0
	switch {
	case c.state == denied && mayFitTotal && !q.Force:
		c.state = uncertain
	case c.state == denied, shadowOverLimit:
		qs.exhaust(c)
	}
}

// noteReceipt keeps what the store's answer says about the record.
func (c *charge) noteReceipt(r *quota.Result) {
	p := &c.quota
	p.marks = r.Receipt.Marks
	p.changes = r.Receipt.Own.Spent + r.Receipt.Own.Returned
	if r.Receipt.Uncompared {
		p.copy = uncompared
	} else if p.copy != unverified {
		p.copy = trusted
	}

	spent := c.state == charged && c.entry.Cost > 0
	switch {
	case r.Receipt.NewTerms:
		p.find(spread.NewTerms)
	case c.comparesAtOnce(&r.Receipt), spent && syncsAtOnce(r, c.entry.Cost):
		p.find(spread.Urgent)
	case r.Receipt.Created:
		p.find(spread.Created)
	}
}

// sawBalance keeps what is left of a local quota for the next outage, without the held units that it is net of.
func (qs *quotaStages) sawBalance(c *charge, heldUnits int64) {
	if c.Policy.OnStoreFailure == quota.Local {
		qs.records.Known.SawBalance(&c.entry.Quota.Account, int64(c.remaining)+heldUnits)
	}
}

func (qs *quotaStages) heldUnits(c *charge) int64 {
	return qs.records.Known.Sums.Counted(c.Key, c.onFailure == quota.Closed)
}

// exhaust denies a charge that does not fit what is left.
func (qs *quotaStages) exhaust(c *charge) {
	// A closed policy spends no held returns. They will make room, so it must not take credits either.
	if c.onFailure == quota.Closed {
		if units := qs.records.Known.Sums.Total(c.Key).Units; units < 0 && c.remaining-float64(units) >= c.need {
			c.denyForFailure()
			return
		}
	}

	c.state = denied
	c.wait = c.periodWait(qs.now())
	c.quota.noRoom = true
	c.quota.deniedBelow = int64(c.need)
}

// denyForFailure denies a charge that may fit once a failure has ended.
func (c *charge) denyForFailure() {
	c.state = denied
	c.source = ByFailure
	c.wait = cluster.FailureWait
}

// comparesAtOnce reports whether a record that may have been lost is compared with the next batch. A region admits
// 1 % of the limit before that, so the first of at least ten such checks can wait for a larger batch, unless a second comes.
func (c *charge) comparesAtOnce(r *quota.Receipt) bool {
	if r.Created {
		return c.state != charged || c.Policy.Unit != "" || 1000*c.entry.Cost > c.Capacity
	}

	// Further syncs cannot speed up a slow ledger, and would slow down a first sync that is under way.
	canWait := r.Marks.Claim != mark.NoClaim && 1000*float64(r.Own.Spent) <= c.Capacity
	return r.Uncompared && r.Marks.Trust < mark.Synced && !canWait
}

// syncsAtOnce reports whether a charge brings the unagreed usage to 1 % of what is left.
func syncsAtOnce(r *quota.Result, cost float64) bool {
	return r.Left+cost >= 0 && 100*float64(r.Receipt.Unagreed) >= r.Left
}

// periodWait is the time until a new period has room for the charge.
func (c *charge) periodWait(now time.Time) time.Duration {
	account := &c.entry.Quota.Account
	if account.End.IsZero() || c.need > c.Capacity {
		return Never
	}
	return max(time.Millisecond, account.End.Sub(now))
}

func (calendarQuota) undo(ctx context.Context, l *Limiter, c *charge) {
	if c.quota.held != nil {
		l.records.Desk.UndoHeld(ctx, c.entry.Quota.Account, c.quota.held, int64(c.entry.Cost))
	} else {
		l.records.Desk.Undo(ctx, c.entry.Quota.Account, int64(c.entry.Cost))
	}
}

// conclude tells the record how a check ended.
func (qs *quotaStages) conclude(c *charge, result outcome) {
	switch {
	case c.quota.leased != nil:
		qs.concludeLeased(c, result)
	case result != admitted && c.Policy.Shadow: // it was only read
	case result == admitted && c.missedStore():
		qs.hold(c)
	case c.source != ByMissingKey && c.source != source.Remembered:
		check := c.asCheck(result)
		qs.records.Checked(&check)
	}
}

func (c *charge) asCheck(result outcome) spread.Check {
	check := spread.Check{
		Account:  c.entry.Quota.Account,
		Terms:    c.entry.Quota.Terms,
		Admitted: result == admitted,
		Unused:   c.entry.Cost == 0 && c.quota.marks.Writer == "",
		Alone:    cluster.BorrowWait(c.Policy) == 0,
		Found:    c.quota.found,
	}

	if c.quota.deniedBelow > 0 && result != repeated && !c.capped {
		check.DeniedCost = int64(c.need)
		check.DeniedBelow = c.quota.deniedBelow
		check.DeniedGiven = c.quota.marks.Given
	}
	if c.source == ByStore || c.quota.copy == unreachable {
		check.Left = int64(c.remaining)
	}
	if c.source == ByStore {
		check.Charged = result == admitted && c.entry.Cost > 0
		check.Marks = c.quota.marks
		check.Changes = c.quota.changes
	}
	if c.source == ByFailure || len(c.late) > 0 { // the claim or the mark that it met can be that of its own lost call
		check.Marks = mark.Charge{Claim: mark.ClaimUnknown}
	}
	return check
}

func (calendarQuota) kind() adjust.Kind { return adjust.Quota }
