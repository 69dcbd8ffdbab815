package held

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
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

// question is a request for a record's balance, for which checks wait.
type question struct {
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
func (hd *Holder) ask(ctx context.Context, h *known.HeldRecord) bool {
	if !hd.copies.HasOthers() || (!hd.copies.OthersAnswer() && time.Since(h.AskedAt()) < replayDelay) {
		return false
	}

	var q *question
	hd.questions.Update(func(open map[*known.HeldRecord]*question) {
		if open[h] == nil {
			open[h] = &question{done: make(chan struct{})}
		}
		q = open[h]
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
	ctx := context.Background()
	batches := slices.Collect(slices.Chunk(slices.Collect(maps.Keys(open)), askBatch))

	background.Parallel(batches, func(_ int, records []*known.HeldRecord) {
		snapshots := make([]*known.Snapshot, len(records))
		var firsts []string
		for i, h := range records {
			defer close(open[h].done)
			first := h.AskedAt().IsZero()
			s := h.Question()
			s.Record = s.Record.Merge(hd.known.Recent.Record(s.Account.Key)) // which may be unreported
			snapshots[i] = &s
			if first {
				firsts = append(firsts, s.Account.Key)
			}
		}
		hd.neighbours.FetchIfNew(ctx, firsts)

		unanswered := hd.handToLedger(ctx, hd.handToRegions(ctx, snapshots...), cluster.PeerTimeout(nil))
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

	answered := hd.ask(ctx, h)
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

// CatchUp gives a store that is back what the node and the other copies have of a record.
func (hd *Holder) CatchUp(ctx context.Context, key string) {
	if h := hd.known.Held.Find(key); h != nil {
		hd.ask(ctx, h)
		hd.work.Await(ctx, func() { _, _ = hd.release(context.WithoutCancel(ctx), h) }) // the charge that follows meets any failure
	}
}
