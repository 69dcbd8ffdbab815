package records

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// replay gives the store what it missed. While it is still down, held usage goes to the other copies.
func (hd *Holder) replay(ctx context.Context, jobs []job) {
	unreported := make([]*heldRecord, len(jobs))
	background.Parallel(jobs, func(i int, j job) {
		h, held := hd.held.get(j.Account.Key)
		if !held || hd.release(ctx, &h) {
			hd.replayReturns(ctx, j)
			return
		}
		hasNews := h.changes > h.handedChanges
		if hasNews {
			hd.handToRegions(ctx, &h)
		}
		// While the ledger is down, one record of each batch is enough to notice its return.
		if !h.unreported.IsZero() && (hasNews || i == 0 || hd.ledger.answers()) {
			unreported[i] = &h
		}
		hd.queues.replays.retry(j)
	})
	hd.handToLedger(ctx, slices.DeleteFunc(unreported, func(h *heldRecord) bool { return h == nil }), drainTime/2)
}

func (hd *Holder) replayReturns(ctx context.Context, j job) {
	if j.returns == 0 {
		return
	}
	if _, err := hd.tryUndo(ctx, j); !errors.Is(err, quota.ErrNotApplied) {
		hd.queues.syncs.add(jobFor(j.Account, true))
	}
}

// release merges a held record into the store, and forgets it unless it has changed meanwhile.
func (hd *Holder) release(ctx context.Context, h *heldRecord) bool {
	update := quota.Update{Account: h.account, Merge: h.record}
	update.Merge.Compared = false // the store may have lost usage that only the ledger has
	stored, err := hd.store.update(ctx, update)
	if err != nil {
		return false
	}
	hd.Saw(&h.account, stored.Record.Remaining(h.account.Limit))
	hd.recent.sawRecord(h.account, h.record)
	hd.queues.syncs.add(job{Usage: quota.Usage{Account: h.account}, urgent: true, created: h.unreported})
	hd.held.mu.Lock()
	defer hd.held.mu.Unlock()
	if now := hd.held.byKey[h.account.Key]; now != nil && now.pause == h.pause && now.changes == h.changes && !now.record.Terms.After(h.record.Terms) {
		delete(hd.held.byKey, h.account.Key)
		hd.writers.set(h.account.Key, h.writer)
	}
	return true
}

// handToRegions sends snapshots to the other regions, and adds their replies to them.
func (hd *Holder) handToRegions(ctx context.Context, snapshots ...*heldRecord) {
	others := len(hd.regions.All()) - 1
	usage := make([]quota.Usage, len(snapshots))
	for i, h := range snapshots {
		usage[i] = quota.Usage{Account: h.account, Record: h.record, Handover: true}
	}
	replies := hd.regions.exchange(ctx, cluster.PeerTimeout(nil), usage...)
	for i, h := range snapshots {
		if len(replies[i].missing) < others {
			hd.handedOver(h, replies[i].merged, report.Regions)
		}
	}
}

// handToLedger is handToRegions for the ledger.
func (hd *Holder) handToLedger(ctx context.Context, snapshots []*heldRecord, timeout time.Duration) {
	if len(snapshots) == 0 || !hd.ledger.HasLedger() {
		return
	}
	usage := make([]quota.Usage, len(snapshots))
	for i, h := range snapshots {
		usage[i] = usageOf(h.account, h.record)
	}
	records, _ := hd.ledger.report(ctx, usage, timeout) // the next replay tries again
	for i := range records {
		records[i].Compared = true
		hd.handedOver(snapshots[i], records[i], report.Ledger)
	}
}

func (hd *Holder) handedOver(snapshot *heldRecord, reply quota.Record, to report.Receiver) {
	hd.learn(snapshot, to, reply, snapshot.own)
	hd.held.change(snapshot.account.Key, func(h *heldRecord) {
		if h.pause != snapshot.pause {
			return
		}
		if snapshot.changes >= h.handedChanges {
			h.handed = snapshot.own
			h.handedChanges = snapshot.changes
		}
		hd.learn(h, to, reply, h.handed)
		if to == report.Ledger && h.changes == snapshot.changes {
			h.unreported = time.Time{}
		} else if to == report.Ledger && h.unreported.Equal(snapshot.unreported) {
			h.unreported = snapshot.copiedAt
		}
	})
}

// learn merges the reply of a copy that has received the given counts, and renews the balance.
// The first balance awaits the ledger, because other regions can lack routine usage and grants.
func (hd *Holder) learn(h *heldRecord, from report.Receiver, reply quota.Record, sent quota.Counts) {
	h.record = h.record.Merge(reply)
	if from == report.Ledger || !h.answeredAt.IsZero() || !hd.ledger.answers() {
		here, elsewhere := hd.unapplied.units(h.account.Key)
		h.others = elsewhere - h.record.Remaining(0) - net(h.record.Writers[h.name])
		h.shared = here + net(sent)
		h.answeredAt = time.Now()
	}
}
