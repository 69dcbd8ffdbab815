package records

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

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
func (k *Keeper) DecideQuota(ctx context.Context, r Request) (Decision, error) {
	d, err := k.decideHere(ctx, r)
	if d.Admitted && ctx.Err() != nil { // the asking region will not receive the answer
		k.Undo(context.WithoutCancel(ctx), r.Account, r.Cost)
		d.Admitted = false
	}
	return d, err
}

// decideHere is DecideQuota for a check of this node. The end of ctx leaves the sync incomplete.
func (k *Keeper) decideHere(ctx context.Context, r Request) (Decision, error) {
	charge := quota.Charge{Account: r.Account, Terms: r.Terms, Cautious: true}
	result, err := k.chargeRecord(ctx, charge, r.Cost)
	if err == nil && !result.OK && result.Receipt.Uncompared {
		_ = k.Compare(ctx, r.Account) // the sync below decides in any case
		charge.Cautious = false
		result, err = k.chargeRecord(context.WithoutCancel(ctx), charge, r.Cost)
	}
	if err != nil {
		return Decision{}, err
	}
	if !result.OK {
		return Decision{}, nil
	}
	synced, err := k.joinSync(ctx, r.Account)
	// Later charges of this writer decide after this one, so neither they nor their returns count here.
	atCharge := quota.Record{}.Merge(synced.Record)
	own := atCharge.Writers[synced.Version.Writer]
	own.Spent, own.Returned = result.Receipt.Own.Spent, result.Receipt.Own.Returned
	atCharge.Writers[synced.Version.Writer] = own
	fits := err != nil || atCharge.Remaining(r.Account.Limit) >= 0
	d := Decision{Incomplete: fits && (err != nil || len(synced.missing) > 0), Record: synced.Record}
	d.Admitted = fits && (!d.Incomplete || !r.FailClosed)
	if err != nil && k.CallerLeft(ctx) {
		k.work.Go(func() { k.Undo(context.WithoutCancel(ctx), r.Account, r.Cost) }) // the answer is due now
		return Decision{}, ErrUndecided
	}
	if !d.Admitted {
		d.Record = d.Record.Merge(k.Undo(context.WithoutCancel(ctx), r.Account, r.Cost))
	}
	k.syncs.add(jobFor(r.Account, true))
	return d, nil
}

var (
	// ErrUndecided says that the caller's deadline ended the wait for other regions. Nothing is charged.
	ErrUndecided = cluster.NotApplied(errors.New("the deadline is too short to ask the other regions"))
	// ErrBorrowWait is the cause of a context that the policy's borrowWait has ended.
	ErrBorrowWait = errors.New("borrowWait has passed")
)

// CallerLeft reports whether the caller's own deadline has ended a wait that the other regions would
// have answered. That is no partition, so onStoreFailure must not admit the check.
func (k *Keeper) CallerLeft(ctx context.Context) bool {
	return ctx.Err() != nil && !errors.Is(context.Cause(ctx), ErrBorrowWait) && !k.Partitioned()
}

const (
	// lateDecision is how long after its timeout a home's answer is still expected.
	lateDecision = 4 * time.Second
	// slowDecision is the part of that for which a check waits if the home is only slow.
	slowDecision = 3 * time.Second
)

var errStoppedWaiting = errors.New("stopped waiting for the decision")

// homePatience returns a function that says how much longer a check waits for its home. The timeout starts again with
// each call that the home answers, because deciding here as well would charge the check twice for a while. Those charges
// deny other checks, and double the work of a cluster that is already slow.
func (k *Keeper) homePatience(ctx context.Context, home string, timeout time.Duration) func() time.Duration {
	began, health, extension := time.Now(), k.regionHealth(home), slowDecision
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
func (k *Keeper) awaitDecision(ctx context.Context, r Request, patience func() time.Duration, decide func(context.Context, Request) (Decision, error)) (Decision, error) {
	type reply struct {
		decision Decision
		err      error
	}
	replies, left := make(chan reply), make(chan struct{})
	k.work.Go(func() {
		ctx := context.WithoutCancel(ctx)
		d, err := decide(ctx, r)
		select {
		case replies <- reply{d, err}:
		case <-left:
			if d.Admitted {
				k.Undo(ctx, r.Account, r.Cost)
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

// AskHome asks the key's home among the regions that answer, and decides here if it cannot be reached.
func (k *Keeper) AskHome(ctx context.Context, r Request) (Decision, error) {
	home := k.self.Region
	if answering := slices.DeleteFunc(slices.Clone(k.self.Active()), k.isSilent); len(answering) > 0 {
		home = cluster.Pick(answering, quota.Slot(r.Account.Key))
	}
	// A caller with little time saves the round trip to the home.
	if deadline, ok := ctx.Deadline(); home == k.self.Region || ok && time.Until(deadline) < max(quota.DefaultBorrowWait, 5*k.syncTime()/2) {
		return k.decideHere(ctx, r)
	}
	timeout := 2 * cluster.PeerTimeout(k.self.Policy(r.Account.Policy))
	d, err := k.awaitDecision(ctx, r, k.homePatience(ctx, home, timeout), func(ctx context.Context, r Request) (Decision, error) {
		calling, cancel := context.WithTimeout(ctx, timeout+lateDecision)
		defer cancel()
		d, err := k.peers.DecideQuota(calling, home, r)
		if err == nil {
			k.regionHealth(home).answered.Store(new(time.Now()))
		}
		if k.metrics.Asked(home, err); !d.Record.Empty() && (!d.Admitted || d.Incomplete) {
			// The home's sync brought its charge here, but not the return.
			_, _ = k.updateRecord(ctx, quota.Update{Account: r.Account, Merge: d.Record})
		} else if err != nil && !errors.Is(err, quota.ErrNotApplied) && !storeTimedOut(err) { // the failure mode counts the latter
			k.metrics.UnknownOutcomes.Inc()
		}
		return d, err
	})
	switch {
	case err == nil:
		if d.Admitted {
			k.sawRecord(r.Account, d.Record)
		}
		return d, nil
	case storeTimedOut(err): // the charge usually lands after all, so it is not made again
		k.syncs.add(jobFor(r.Account, true)) // finds out whether the home is silent
		return d, err
	}
	if k.CallerLeft(ctx) {
		return Decision{}, ErrUndecided
	}
	homeMayHaveCharged := errors.Is(err, errStoppedWaiting)
	d, err = k.decideHere(ctx, r)
	d.Incomplete = d.Incomplete || homeMayHaveCharged && !d.Admitted // the check may have been denied by its own charge
	return d, err
}

func storeTimedOut(err error) bool {
	return errors.Is(err, quota.ErrUnavailable) && !errors.Is(err, quota.ErrNotApplied)
}
