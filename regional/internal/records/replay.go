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
	if _, err := hd.store.update(ctx, update); err != nil {
		return false
	}
	hd.recent.sawRecord(h.account, h.record)
	hd.queues.syncs.add(job{Usage: quota.Usage{Account: h.account}, urgent: true, created: h.unreported})
	hd.held.mu.Lock()
	defer hd.held.mu.Unlock()
	if now := hd.held.byKey[h.account.Key]; now != nil && now.writer == h.writer && now.changes == h.changes && !now.record.Terms.After(h.record.Terms) {
		delete(hd.held.byKey, h.account.Key)
	}
	return true
}

// handToRegions reports whether any region has received a snapshot. It adds their replies to it.
func (hd *Holder) handToRegions(ctx context.Context, h *heldRecord) bool {
	others := len(hd.regions.All()) - 1
	replies := hd.regions.exchange(ctx, cluster.PeerTimeout(nil), quota.Usage{Account: h.account, Record: h.record, Handover: true})[0]
	if len(replies.missing) >= others {
		return false
	}
	hd.handedOver(h, replies.merged, report.Regions)
	return true
}

// handToLedger is handToRegions for the ledger.
func (hd *Holder) handToLedger(ctx context.Context, snapshots []*heldRecord, timeout time.Duration) bool {
	if len(snapshots) == 0 || !hd.ledger.HasLedger() {
		return false
	}
	usage := make([]quota.Usage, len(snapshots))
	for i, h := range snapshots {
		usage[i] = usageOf(h.account, h.record)
	}
	records, err := hd.ledger.report(ctx, usage, timeout)
	if err != nil {
		return false
	}
	for i, h := range snapshots {
		records[i].Compared = true
		hd.handedOver(h, records[i], report.Ledger)
	}
	return true
}

func (hd *Holder) handedOver(snapshot *heldRecord, reply quota.Record, to report.Receiver) {
	sent := snapshot.own()
	snapshot.record = snapshot.record.Merge(reply)
	hd.held.change(snapshot.account.Key, func(h *heldRecord) {
		h.record = h.record.Merge(reply)
		if h.writer != snapshot.writer {
			return
		}
		if snapshot.changes >= h.handedChanges {
			h.handed, h.handedChanges = sent, snapshot.changes
		}
		if to == report.Ledger && h.changes == snapshot.changes {
			h.unreported = time.Time{}
		} else if to == report.Ledger && h.unreported.Equal(snapshot.unreported) {
			h.unreported = snapshot.copiedAt
		}
	})
}
