package held

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/records/known"
	"github.com/weirhq/weir/regional/internal/records/queue"
)

const (
	askBatch = 128
	// justFailed is how long after a failure the store is not tried for a balance that another copy has told.
	justFailed = 250 * time.Millisecond
)

// reach says who is asked for a balance.
type reach uint8

const (
	copiesOnly     reach = iota // the other regions and the ledger, which can lack the last second of usage
	withNeighbours              // also each node of this region, which costs a call to each
)

// question is a request for a record's balance, for which checks wait.
type question struct {
	reach    reach
	done     chan struct{}
	answered bool
}

func (hd *Holder) canWait(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	hasTime := !ok || time.Until(deadline) > queue.Tick+hd.copies.Regions.SyncTime()
	return hasTime && ctx.Err() == nil && hd.copies.OthersAnswer()
}

// ask sends a record to the other copies with the next batch, and reports whether
// they have renewed its balance in time. A caller who cannot wait leaves at once.
func (hd *Holder) ask(ctx context.Context, h *known.HeldRecord, whom reach) bool {
	if !hd.copies.HasOthers() || (!hd.copies.OthersAnswer() && time.Since(h.AskedAt()) < replayDelay) {
		return false
	}

	var q *question
	hd.questions.Update(func(open map[*known.HeldRecord]*question) {
		if open[h] == nil {
			open[h] = &question{done: make(chan struct{})}
		}
		q = open[h]
		q.reach = max(q.reach, whom)
	})
	if !hd.canWait(ctx) {
		return false
	}

	select {
	case <-ctx.Done():
		return false
	case <-q.done:
		return q.answered
	}
}

// askAll makes one call to each region for a batch. The ledger is asked for the records that still lack an answer.
func (hd *Holder) askAll(open map[*known.HeldRecord]*question) {
	ctx := report.ForCheck(context.Background())
	batches := slices.Collect(slices.Chunk(slices.Collect(maps.Keys(open)), askBatch))

	background.Parallel(batches, func(_ int, records []*known.HeldRecord) {
		snapshots := make([]*known.Snapshot, len(records))
		var firsts, recalled []string
		for i, h := range records {
			defer close(open[h].done)
			first := h.AskedAt().IsZero()
			s := h.Question()
			s.Record = s.Record.Merge(hd.known.Recent.Record(s.Account.Key)) // which may be unreported
			snapshots[i] = &s
			if first {
				firsts = append(firsts, s.Account.Key)
			}
			if open[h].reach == withNeighbours {
				recalled = append(recalled, s.Account.Key)
			}
		}

		hd.neighbours.FetchIfNew(ctx, firsts)
		theirs := hd.neighbours.Recall(ctx, recalled...)
		for _, s := range snapshots {
			if record, found := theirs[s.Account.Key]; found {
				s.Record = s.Record.Merge(record)
			}
		}

		unanswered := hd.handToLedger(ctx, report.AtOnce, hd.handToRegions(ctx, snapshots...), cluster.PeerTimeout(nil))
		for i, h := range records {
			open[h].answered = !slices.Contains(unanswered, snapshots[i])
		}
	})
}

// Read returns a record as the other copies and the store have it now. It reports false if none answers.
func (hd *Holder) Read(ctx context.Context, account quota.Account) (quota.Record, bool) {
	h := hd.open(account)
	if h == nil {
		stored, err := hd.copies.Store.Update(ctx, quota.Update{Account: account})
		return stored.Record, err == nil
	}
	h.Close() // or readers that overlap would keep the record from the store

	answered := hd.ask(ctx, h, withNeighbours)
	if !hd.copies.Store.FailedWithin(justFailed) {
		if stored, err := hd.release(ctx, h); err == nil {
			return stored, true
		}
	}
	return h.Snapshot().Record, answered
}

// IsAhead reports whether the store must not decide a check before CatchUp, because it may lack usage that matters.
func (hd *Holder) IsAhead(account *quota.Account, need int64) bool {
	h := hd.known.Held.Find(account.Key)
	if h == nil || !hd.copies.Store.RunsScripts() {
		return false
	}

	// A store that is only slow gets every charge, and must see each request id.
	b := h.Balance(account.Limit)
	return b.Last != known.TimedOut && !hasPlenty(&b, need)
}

// largeCostDivisor makes a cost above 1 % of the limit worth a wait for the ledger. No other threshold depends on it.
const largeCostDivisor = 100

// LedgerMayBeAhead is IsAhead for a record that the node does not hold. A small cost is not worth the wait.
func (hd *Holder) LedgerMayBeAhead(account *quota.Account, need int64) bool {
	large := need > max(1, account.Limit/largeCostDivisor)
	if !large || !hd.copies.Store.RunsScripts() || !hd.copies.StoreMayLackSyncs() {
		return false
	}
	return hd.known.Held.Find(account.Key) == nil && hd.known.Left(account) >= need
}

// CatchUp gives a store that is back what the node and the other copies have of a record.
func (hd *Holder) CatchUp(ctx context.Context, account quota.Account) {
	h := hd.open(account)
	if h == nil {
		return
	}
	h.Close() // as in Read

	hd.ask(ctx, h, withNeighbours)
	hd.work.Await(ctx, func() { _, _ = hd.release(context.WithoutCancel(ctx), h) }) // the charge that follows meets any failure
}
