package records

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/batch"
	"github.com/weirhq/weir/internal/model/mark"
	"github.com/weirhq/weir/internal/model/take"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// Decider decides the checks that exceed a region's allowance.
type Decider struct {
	base

	syncer       *Syncer
	holder       *Holder
	attributions *batch.Collector[string, quota.Update]
	waited       *latest[time.Time]
}

// maxWaited is how many records JustWaited knows at least.
const maxWaited = 4096

func newDecider(b base, syncer *Syncer, holder *Holder) *Decider {
	dc := &Decider{base: b, syncer: syncer, holder: holder, waited: newLatest[time.Time](maxWaited)}
	dc.attributions = batch.New(b.work, gatherTime, dc.storeAttributions)
	return dc
}

// Request is regional.QuotaRequest.
type Request struct {
	Account    quota.Account
	Cost       int64
	FailClosed bool
	Terms      quota.Terms
}

// Decision is regional.QuotaDecision.
type Decision struct {
	Admitted, Incomplete bool
	Record               quota.Record
}

// DecideQuota decides the check of another region.
func (dc *Decider) DecideQuota(ctx context.Context, r Request) (Decision, error) {
	d, err := dc.decideHere(ctx, r)
	if d.Admitted && ctx.Err() != nil { // the asking region will not receive the answer
		dc.holder.Undo(context.WithoutCancel(ctx), r.Account, r.Cost)
		d.Admitted = false
	}
	if d.Admitted && r.Cost > 0 {
		dc.attribute(r.Account, mark.Update{Served: true})
	}
	return d, err
}

// NoteWaiting says that a check of a record waits for other copies, as checks do near the end of a quota.
func (dc *Decider) NoteWaiting(key string) { dc.waited.set(key, time.Now()) }

// JustWaited reports whether NoteWaiting was called for a record within the last second.
func (dc *Decider) JustWaited(key string) bool {
	at, found := dc.waited.get(key)
	return found && time.Since(at) < time.Second
}

// decideHere is DecideQuota for a check of this node. The end of ctx leaves the sync incomplete.
func (dc *Decider) decideHere(ctx context.Context, r Request) (Decision, error) {
	charge := quota.Charge{Account: r.Account, Terms: r.Terms, Cautious: true}
	result, err := dc.store.charge(ctx, charge, r.Cost)
	if err == nil && !result.OK && result.Receipt.Uncompared {
		_ = dc.syncer.Compare(ctx, r.Account) // the sync below decides in any case
		charge.Cautious = false
		result, err = dc.store.charge(context.WithoutCancel(ctx), charge, r.Cost)
	}
	if late, ok := errors.AsType[*take.LateError](err); ok {
		dc.work.Go(func() { dc.undoLate(context.WithoutCancel(ctx), late, &charge, r.Cost) })
		return Decision{}, cluster.NotApplied(late.Err)
	}
	if err != nil {
		return Decision{}, err
	}
	if !result.OK {
		return Decision{}, nil
	}
	synced, err := dc.syncer.joinSync(ctx, r.Account)
	// Later charges of this writer decide after this one, so neither they nor their returns count here.
	atCharge := quota.Record{}.Merge(synced.Record)
	writer := cmp.Or(result.Receipt.Marks.Writer, synced.Version.Writer) // a failover changes the latter
	own := atCharge.Writers[writer]
	own.Spent, own.Returned = result.Receipt.Own.Spent, result.Receipt.Own.Returned
	atCharge.Writers[writer] = own
	fits := err != nil || atCharge.Remaining(r.Account.Limit) >= 0
	d := Decision{Incomplete: fits && (err != nil || len(synced.missing) > 0), Record: synced.Record}
	d.Admitted = fits && (!d.Incomplete || !r.FailClosed)
	if err != nil && dc.callerLeft(ctx) {
		dc.work.Go(func() { dc.holder.Undo(context.WithoutCancel(ctx), r.Account, r.Cost) }) // the answer is due now
		return Decision{}, ErrUndecided
	}
	if !d.Admitted {
		d.Record = d.Record.Merge(dc.holder.Undo(context.WithoutCancel(ctx), r.Account, r.Cost))
	}
	dc.queues.syncs.add(jobFor(r.Account, true))
	return d, nil
}

// undoLate returns the charge of a decision that timed out, if a stalled store makes it after all.
func (dc *Decider) undoLate(ctx context.Context, late *take.LateError, charge *quota.Charge, cost int64) {
	switch results, err := late.Await(dc.work.Context()); {
	case err == nil && results[0].OK:
		dc.recent.sawCharge(charge, &results[0].Receipt)
		dc.holder.Undo(ctx, charge.Account, cost)
	case err != nil && !errors.Is(err, quota.ErrNotApplied):
		dc.metrics.UnknownOutcomes.Inc()
		dc.store.noteFailure(charge.Account, err)
	}
}

var (
	// ErrUndecided says that the caller's deadline ended the wait for other regions. Nothing is charged.
	ErrUndecided = cluster.NotApplied(errors.New("the deadline is too short to ask the other regions"))
	// ErrBorrowWait is the cause of a context that the policy's borrowWait has ended.
	ErrBorrowWait = errors.New("borrowWait has passed")
)

// callerLeft reports whether the caller's own deadline has ended a wait that the other regions would
// have answered. That is no partition, so onStoreFailure must not admit the check.
func (dc *Decider) callerLeft(ctx context.Context) bool {
	return ctx.Err() != nil && !errors.Is(context.Cause(ctx), ErrBorrowWait) && !dc.regions.Partitioned()
}

const (
	// lateDecision is how long after its timeout a decider's answer is still expected.
	lateDecision = 4 * time.Second
	// slowDecision is the part of that for which a check waits if the decider is only slow.
	slowDecision = 3 * time.Second
)

var errStoppedWaiting = errors.New("stopped waiting for the decision")

// deciderPatience returns a function that says how much longer a check waits for its decider. The timeout starts again with
// each call that the decider answers, because deciding here as well would charge the check twice for a while. Those charges
// deny other checks, and double the work of a cluster that is already slow.
func (dc *Decider) deciderPatience(ctx context.Context, decider string, timeout time.Duration) func() time.Duration {
	began := time.Now()
	health := dc.regions.healthOf(decider)
	extension := slowDecision
	if deadline, ok := ctx.Deadline(); ok { // half a timeout is kept for deciding here
		extension = max(0, min(extension, deadline.Sub(began)-timeout*3/2))
	}
	return func() time.Duration {
		left := timeout - time.Since(began)
		if answered := health.answered.Load(); answered != nil {
			left += max(0, min(extension, answered.Sub(began)))
		}
		return left
	}
}

// awaitDecision waits for a decision until ctx or the patience ends. The decision runs on, and if it
// admits too late, its charge is returned so that the check is not billed twice.
func (dc *Decider) awaitDecision(ctx context.Context, r Request, patience func() time.Duration, decide func(context.Context, Request) (Decision, error)) (Decision, error) {
	type reply struct {
		decision Decision
		err      error
	}
	replies, left := make(chan reply), make(chan struct{})
	dc.work.Go(func() {
		ctx := context.WithoutCancel(ctx)
		d, err := decide(ctx, r)
		select {
		case replies <- reply{d, err}:
		case <-left:
			if d.Admitted {
				dc.recent.sawRecord(r.Account, d.Record)
				dc.holder.Undo(ctx, r.Account, r.Cost)
			}
		}
	})
	for wait := patience(); wait > 0 && ctx.Err() == nil; wait = patience() {
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		case got := <-replies:
			return got.decision, got.err
		}
	}
	close(left)
	return Decision{}, errStoppedWaiting
}

// Ask sends a check to its decider: the region that the key selects among those that answer. If the call fails, this region decides.
func (dc *Decider) Ask(ctx context.Context, r Request) (Decision, error) {
	decider := dc.self.Region
	if answering := slices.DeleteFunc(slices.Clone(dc.self.Active()), dc.regions.isSilent); len(answering) > 0 {
		decider = cluster.Pick(answering, quota.Slot(r.Account.Key))
	}
	// A caller with little time saves the round trip to the decider.
	deadline, ok := ctx.Deadline()
	hasLittleTime := ok && time.Until(deadline) < max(quota.DefaultBorrowWait, 5*dc.regions.syncTime()/2)
	if decider == dc.self.Region || hasLittleTime {
		return dc.decideHere(ctx, r)
	}
	timeout := 2 * cluster.PeerTimeout(dc.self.Policy(r.Account.Policy))
	d, err := dc.awaitDecision(ctx, r, dc.deciderPatience(ctx, decider, timeout), func(ctx context.Context, r Request) (Decision, error) {
		calling, cancel := context.WithTimeout(ctx, timeout+lateDecision)
		defer cancel()
		d, err := dc.regions.peers.DecideQuota(calling, decider, r)
		if err == nil {
			dc.regions.healthOf(decider).answered.Store(new(time.Now()))
		}
		dc.metrics.Asked(decider, err)
		if !d.Record.Empty() && (!d.Admitted || d.Incomplete) {
			// The decider's sync brought its charge here, but not the return.
			_, _ = dc.store.update(ctx, quota.Update{Account: r.Account, Merge: d.Record})
		} else if err != nil && !errors.Is(err, quota.ErrNotApplied) && !storeTimedOut(err) { // the failure mode counts the latter
			dc.metrics.UnknownOutcomes.Inc()
		}
		return d, err
	})
	switch {
	case err == nil:
		if d.Admitted {
			dc.recent.sawRecord(r.Account, d.Record)
			dc.Asked(r.Account, r.Cost)
		}
		return d, nil
	case storeTimedOut(err): // the charge usually lands after all, so it is not made again
		dc.queues.syncs.add(jobFor(r.Account, true)) // finds out whether the decider is silent
		return d, err
	}
	if dc.callerLeft(ctx) {
		return Decision{}, ErrUndecided
	}
	deciderMayHaveCharged := errors.Is(err, errStoppedWaiting)
	d, err = dc.decideHere(ctx, r)
	d.Incomplete = d.Incomplete || (deciderMayHaveCharged && !d.Admitted) // the check may have been denied by its own charge
	return d, err
}

func storeTimedOut(err error) bool {
	return errors.Is(err, quota.ErrUnavailable) && !errors.Is(err, quota.ErrNotApplied)
}
