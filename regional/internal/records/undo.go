package records

import (
	"context"
	"errors"

	"github.com/weirhq/weir/internal/model/take"
	"github.com/weirhq/weir/quota"
)

// Undo gives back the charge of a request that did not pass, now or when the store is back.
func (hd *Holder) Undo(ctx context.Context, account quota.Account, units int64) quota.Record {
	after, _ := hd.tryUndo(ctx, job{Usage: quota.Usage{Account: account}, returns: units}) // it sees to a failure
	// A charge that was large enough to be synced at once must be withdrawn at once.
	unagreed := after.Record.Total().Spent - after.Record.Agreed
	large := !account.Unlimited && 100*max(units, unagreed) >= after.Record.Remaining(account.Limit)-units
	// So must one that waited for another region: a sync from elsewhere may have read and reported it meanwhile.
	waited := ageOf(account.At) >= jobTick
	hd.queues.syncs.add(jobFor(account, large || waited))
	return after.Record
}

// tryUndo applies the returns of a job, and queues it if the store has certainly not applied them.
func (hd *Holder) tryUndo(ctx context.Context, j job) (quota.Copy, error) {
	follow := func(outcome error) {
		if errors.Is(outcome, quota.ErrNotApplied) {
			hd.queues.replays.retry(j)
			hd.ledger.NoteHeld()
		} else if outcome != nil {
			hd.metrics.UnknownOutcomes.Inc()
		}
	}
	after, err := hd.store.giveBack(ctx, j.Account, j.returns)
	if late, ok := errors.AsType[*take.LateUpdateError](err); ok {
		hd.work.Go(func() {
			follow(late.Await(hd.work.Context()))
			hd.queues.syncs.add(jobFor(j.Account, true))
		})
	} else {
		follow(err)
	}
	return after, err
}

// UndoHeld is Undo for a charge of DecideHeld.
func (hd *Holder) UndoHeld(ctx context.Context, account quota.Account, charge Held, units int64) {
	if units == 0 {
		return
	}
	h, _ := hd.held.change(account.Key, func(h *heldRecord) {
		switch {
		case h.pause != charge.pause:
		case charge.timedOut:
			h.timedOut -= units
		default:
			h.add(quota.Record{}, quota.Counts{Returned: units})
		}
	})
	switch {
	case charge.timedOut: // the late reply decides what the store gets back
	case h.pause != charge.pause: // the store has the charge by now
		hd.Undo(ctx, account, units)
	default:
		hd.ledger.NoteHeld()
		hd.queues.replays.add(jobFor(account, true))
	}
}
