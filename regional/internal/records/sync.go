package records

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// Every region knows Record.Agreed, and none spends more than its fraction of the rest by itself,
// so together they stay within the limit. Any other charge is admitted only after all regions have
// seen it and reported their own usage. This holds as long as:
//
//  1. all replies are merged before Agreed rises;
//  2. Agreed rises to the total that was sent, not to the merged total;
//  3. a reply counts only for its own sync;
//  4. Agreed travels only with the whole record;
//  5. DecideQuota counts the writer that it charged as it stood at the charge.

// Syncer merges this region's copies with those of the other regions.
type Syncer struct {
	base

	reporter               *reporter
	decisions, comparisons flights
}

// gatherTime is how long decisions on one record are collected for a sync.
const gatherTime = 10 * time.Millisecond

// syncResult is this region's copy after a sync.
type syncResult struct {
	quota.Copy
	// missing lists the regions that did not answer.
	missing []string
}

// SyncQuota merges a record into this region's copy and returns the result.
func (s *Syncer) SyncQuota(ctx context.Context, u quota.Usage) (quota.Record, error) {
	merged := s.SyncQuotas(ctx, []quota.Usage{u})[0]
	return merged.Value, merged.Err
}

// SyncQuotas is SyncQuota for many records.
func (s *Syncer) SyncQuotas(ctx context.Context, usage []quota.Usage) []report.Result[quota.Record] {
	updates := make([]quota.Update, len(usage))
	for i := range usage {
		updates[i] = s.updateFrom(&usage[i])
	}
	stored := s.store.updateAll(ctx, updates)
	var lost []*report.Result[quota.Copy]
	for i := range stored {
		if stored[i].Err == nil && s.lacksOwnUsage(&stored[i].Value) {
			lost = append(lost, &stored[i])
		}
	}
	background.Parallel(lost, func(_ int, r *report.Result[quota.Copy]) {
		r.Value, r.Err = s.restore(ctx, &r.Value, s.ledger.ask(ctx, r.Value.Account))
	})
	results := make([]report.Result[quota.Record], len(usage))
	for i := range usage {
		s.followSync(&usage[i], &stored[i].Value, stored[i].Err)
		results[i] = report.Result[quota.Record]{Value: stored[i].Value.Record, Err: stored[i].Err}
	}
	return results
}

// updateFrom returns the update that merges another region's record.
func (s *Syncer) updateFrom(u *quota.Usage) quota.Update {
	update := quota.Update{Account: u.Account, Merge: u.Record}
	update.Merge.Compared = u.Record.Compared && !s.lostWriter(&u.Record, "")
	return update
}

// followSync queues the work that another region's sync leaves to this one.
func (s *Syncer) followSync(u *quota.Usage, merged *quota.Copy, err error) {
	// A new life or a lowered limit leaves a copy unsynced that no check has changed.
	if inDoubt := merged.Unsynced && merged.Version.Changes == 0; err == nil && (u.Handover || inDoubt) {
		s.queues.syncs.add(jobFor(u.Account, false))
	}
	// After a withdrawal, usage that was small beside the grant may no longer be.
	if r := &merged.Record; r.Withdrawn > 0 && report.SpentIn(r, s.self.Region) > 0 && mayBeRoutine(r) {
		s.queues.syncs.add(jobFor(u.Account, true))
	}
}

// syncRecord exchanges a record with all other regions. It fails only when this region's store does.
func (s *Syncer) syncRecord(ctx context.Context, account quota.Account) (syncResult, error) {
	jobs, timeout := []job{jobFor(account, true)}, cluster.PeerTimeout(s.self.Policy(account.Policy))
	sent, err := retry(ctx, timeout, func(ctx context.Context) ([]report.Result[quota.Copy], error) {
		sent := s.copiesToSend(ctx, jobs)
		return sent, sent[0].Err
	})
	if err != nil {
		return syncResult{}, err
	}
	return s.syncCopies(ctx, jobs, sent, timeout)[0].Value, nil
}

// copiesToSend merges what jobs hold into the region's copies, and returns those.
func (s *Syncer) copiesToSend(ctx context.Context, jobs []job) []report.Result[quota.Copy] {
	copies := make([]report.Result[quota.Copy], len(jobs))
	if _, readsByScript := s.store.marks.(byUpdates); !readsByScript {
		copies = s.store.read(ctx, jobs)
	}
	var merged []int
	var updates []quota.Update
	for i := range jobs {
		if c := &copies[i]; c.Err != nil || !covers(&c.Value, &jobs[i].Record) {
			merged, updates = append(merged, i), append(updates, quota.Update{Account: jobs[i].Account, Merge: jobs[i].Record})
		}
	}
	for n, stored := range s.store.updateAll(ctx, updates) {
		copies[merged[n]] = stored
	}
	s.recent.compare(copies)
	return copies
}

// syncCopies exchanges the results of copiesToSend with all other regions, in one call to each.
func (s *Syncer) syncCopies(ctx context.Context, jobs []job, sent []report.Result[quota.Copy], timeout time.Duration) []report.Result[syncResult] {
	results, readAt := make([]report.Result[syncResult], len(jobs)), time.Now()
	var read []int
	var usage []quota.Usage
	for i := range jobs {
		results[i].Err = sent[i].Err
		if record := &sent[i].Value.Record; sent[i].Err == nil {
			if record.Empty() { // the store has dropped the terms, but another region may have usage
				*record = record.Merge(jobs[i].Record)
			}
			read, usage = append(read, i), append(usage, quota.Usage{Account: jobs[i].Account, Record: *record})
		}
	}
	updates := make([]quota.Update, len(read))
	for n, replies := range s.regions.exchange(ctx, timeout, usage...) {
		i := read[n]
		results[i].Value.missing = s.regions.withoutDrained(replies.missing)
		updates[n] = s.updateAfterSync(jobs[i].Account, &sent[i].Value, replies.merged, results[i].Value.missing)
	}
	for n, stored := range s.store.updateAll(ctx, updates) {
		results[read[n]].Value.Copy = s.copyAfterSync(&updates[n], &sent[read[n]].Value, stored, readAt)
	}
	return results
}

// joinSync is syncRecord for all decisions on a record that were charged within gatherTime.
// A sync stops accepting them before it reads the record, so it carries the charge of each.
func (s *Syncer) joinSync(ctx context.Context, account quota.Account) (syncResult, error) {
	return s.decisions.join(ctx, s.work, account.Key, func(ctx context.Context, depart func()) (syncResult, error) {
		time.Sleep(gatherTime)
		depart()
		synced, err := s.syncRecord(ctx, account)
		if err == nil && (s.lacksOwnUsage(&synced.Copy) || s.missedSpender(&synced)) {
			synced.Copy, _ = s.restore(ctx, &synced.Copy, s.ledger.ask(ctx, account)) // the copy decides in any case
		}
		return synced, err
	})
}

// covers reports whether a copy can be sent as it is, without a merge of what a job holds.
func covers(c *quota.Copy, held *quota.Record) bool {
	return c.Record.Terms.Known() && !c.Record.Empty() && !report.Adds(held, &c.Record)
}

// updateAfterSync returns what the store has to learn from a sync, given the sent record merged with all replies.
func (s *Syncer) updateAfterSync(account quota.Account, sent *quota.Copy, merged quota.Record, missing []string) quota.Update {
	update := quota.Update{Account: account, Merge: merged}
	if len(missing) == 0 {
		update.Merge.Agreed, update.Synced = max(merged.Agreed, sent.Record.Total().Spent), sent.Version
	}
	update.Merge.Compared = (merged.Compared && !s.lostWriter(&merged, sent.Version.Writer)) || !s.ledger.answers()
	return update
}

// copyAfterSync returns the copy that the store's answer to that update stands for. It queues a record that has changed since it was read.
func (s *Syncer) copyAfterSync(update *quota.Update, sent *quota.Copy, stored report.Result[quota.Copy], readAt time.Time) quota.Copy {
	merged := stored.Value
	if stored.Err != nil { // the replies still decide this sync
		merged = *sent
	}
	if stored.Err != nil || merged.Record.Empty() {
		merged.Record = update.Merge
	}
	if merged.Version != sent.Version {
		s.reporter.changedSince(update.Account, &sent.Record, readAt)
	}
	return merged
}
