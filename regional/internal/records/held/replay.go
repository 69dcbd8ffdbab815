package held

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/records/copies"
	"github.com/weirhq/weir/regional/internal/records/known"
	"github.com/weirhq/weir/regional/internal/records/queue"
	"github.com/weirhq/weir/regional/internal/records/spread"
)

const (
	// replayDelay separates attempts to give the store what it missed.
	replayDelay = time.Second
	replayBatch = 256
	// probes is how many records try a copy that has failed.
	probes = 8
)

// replay gives the store what it missed. While it is still down, changes go to the other copies.
func (hd *Holder) replay(ctx context.Context, timing report.Timing, jobs []queue.Job) {
	unreported := make([]*known.Snapshot, len(jobs))
	background.Parallel(jobs, func(i int, j queue.Job) {
		h := hd.known.Held.Find(j.Account.Key)
		if h == nil {
			return
		}
		if _, err := hd.release(ctx, h); err == nil {
			return
		}

		s := h.Snapshot()
		if s.State == known.OnlyHere {
			hd.handToRegions(ctx, &s)
		}
		if s.State == known.OnlyHere || s.State == known.InRegions {
			unreported[i] = &s
		}
	})

	unreported = slices.DeleteFunc(unreported, func(s *known.Snapshot) bool { return s == nil })
	hd.handToLedger(ctx, timing, unreported, queue.DrainTime/2)
}

// release merges a held record into the store, and returns the store's copy.
func (hd *Holder) release(ctx context.Context, h *known.HeldRecord) (quota.Record, error) {
	s := h.Snapshot()
	update := quota.Update{Account: s.Account, Merge: s.Record}
	update.Merge.Compared = false // the store may have lost usage that only the ledger has
	stored, err := hd.copies.Store.Update(ctx, update)
	if err != nil {
		return quota.Record{}, err
	}

	hd.known.Recent.SawRecord(s.Account, s.Record)
	hd.spreader.QueueSince(s.Account, spread.Urgent, s.Unreported)
	hd.neighbours.Tell(s.Stored(&stored.Record)...)
	return stored.Record, nil
}

// Release gives the store a record now, if the node holds it.
func (hd *Holder) Release(ctx context.Context, key string) error {
	h := hd.known.Held.Find(key)
	if h == nil {
		return nil
	}
	_, err := hd.release(ctx, h)
	return err
}

// handToRegions sends snapshots to the other regions, and returns those whose balance that has not renewed.
func (hd *Holder) handToRegions(ctx context.Context, snapshots ...*known.Snapshot) (unanswered []*known.Snapshot) {
	usage := make([]quota.Usage, len(snapshots))
	for i, s := range snapshots {
		usage[i] = quota.Usage{Account: s.Account, Record: s.Record, Handover: true}
	}

	others := len(hd.copies.Regions.All()) - 1
	replies := hd.copies.Regions.Exchange(ctx, copies.SyncOptions{Timeout: cluster.PeerTimeout(nil)}, usage...)
	for i, s := range snapshots {
		if reply := &replies[i]; len(reply.Missing) >= others || !s.Handed(report.Regions, reply.Merged, hd.copies.Ledger.Answers()) {
			unanswered = append(unanswered, s)
		}
	}
	return unanswered
}

// handToLedger is handToRegions for the ledger.
func (hd *Holder) handToLedger(ctx context.Context, timing report.Timing, snapshots []*known.Snapshot, timeout time.Duration) (unanswered []*known.Snapshot) {
	if len(snapshots) == 0 || !hd.copies.Ledger.Exists() {
		return snapshots
	}

	usage := make([]quota.Usage, len(snapshots))
	for i, s := range snapshots {
		usage[i] = queue.UsageOf(s.Account, s.Record)
	}
	replies, err := hd.copies.Ledger.Report(ctx, timing, usage, timeout)
	if err != nil {
		return snapshots
	}

	for i, s := range snapshots {
		s.Handed(report.Ledger, replies[i], true)
	}
	return nil
}

// startProbing has the copies probed while the node holds records, and once more when it stops.
func (hd *Holder) startProbing() {
	if hd.probing.Load() || hd.probing.Swap(true) {
		return
	}

	hd.work.Go(func() {
		running := hd.work.Sleep(replayDelay)
		background.Run(hd.probe)

		hd.probing.Store(false)
		if running && hd.known.Held.Count() > 0 {
			hd.startProbing()
		}
	})
}

// probe queues the records that a copy which answers lacks, and a few for one that does not.
func (hd *Holder) probe() {
	table := hd.known.Held
	var storeAnswers atomic.Bool
	background.Parallel(table.Select(probes), func(_ int, h *known.HeldRecord) {
		if _, err := hd.release(context.Background(), h); err == nil {
			storeAnswers.Store(true)
		}
	})

	var due []*known.HeldRecord
	switch {
	case storeAnswers.Load():
		due = table.Select(table.Count())
	case !hd.copies.HasOthers(), queue.AgeOf(table.OldestUnreported()) < replayDelay: // those are queued
	case hd.copies.Ledger.Answers():
		due = table.Select(table.Count(), known.OnlyHere, known.InRegions)
	case hd.copies.OthersAnswer():
		due = append(table.Select(table.Count(), known.OnlyHere), table.Select(probes, known.InRegions)...)
	default:
		due = table.Select(probes, known.OnlyHere, known.InRegions)
	}

	for _, h := range due {
		hd.replayNow(h.Snapshot().Account)
	}
}
