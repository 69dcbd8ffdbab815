package records

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/batch"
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
//  5. DecideQuota counts its own writer as it stood at the charge.

// syncRetryPause separates attempts to merge a record, which are safe to repeat.
const syncRetryPause = 50 * time.Millisecond

// gatherTime is how long decisions on one record are collected for a sync.
const gatherTime = 10 * time.Millisecond

// syncResult is this region's copy after a sync.
type syncResult struct {
	quota.Copy
	// missing lists the regions that did not answer.
	missing []string
}

// SyncQuota merges a record into this region's copy and returns the result.
func (k *Keeper) SyncQuota(ctx context.Context, u quota.Usage) (quota.Record, error) {
	merged, err := k.updateRecord(ctx, k.updateFrom(&u))
	if err == nil && k.lacksOwnUsage(&merged) {
		merged, err = k.restore(ctx, &merged, k.askLedger(ctx, u.Account))
	}
	k.followSync(&u, &merged, err)
	return merged.Record, err
}

// SyncQuotas is SyncQuota for many records.
func (k *Keeper) SyncQuotas(ctx context.Context, usage []quota.Usage) []report.Result[quota.Record] {
	updates := make([]quota.Update, len(usage))
	for i := range usage {
		updates[i] = k.updateFrom(&usage[i])
	}
	stored := k.updateRecords(ctx, updates)
	var lost []*report.Result[quota.Copy]
	for i := range stored {
		if stored[i].Err == nil && k.lacksOwnUsage(&stored[i].Value) {
			lost = append(lost, &stored[i])
		}
	}
	background.Parallel(lost, func(_ int, r *report.Result[quota.Copy]) {
		r.Value, r.Err = k.restore(ctx, &r.Value, k.askLedger(ctx, r.Value.Account))
	})
	results := make([]report.Result[quota.Record], len(usage))
	for i := range stored {
		k.followSync(&usage[i], &stored[i].Value, stored[i].Err)
		results[i] = report.Result[quota.Record]{Value: stored[i].Value.Record, Err: stored[i].Err}
	}
	return results
}

// updateFrom returns the update that merges another region's record.
func (k *Keeper) updateFrom(u *quota.Usage) quota.Update {
	update := quota.Update{Account: u.Account, Merge: u.Record}
	update.Merge.Compared = u.Record.Compared && !k.lostWriter(&u.Record, "")
	return update
}

// followSync queues the work that another region's sync leaves to this one.
func (k *Keeper) followSync(u *quota.Usage, merged *quota.Copy, err error) {
	if err == nil && u.Handover {
		k.syncs.add(jobFor(u.Account, false))
	}
	// After a withdrawal, usage that was small beside the grant may no longer be.
	if _, wrote := merged.Record.Writers[merged.Version.Writer]; wrote && merged.Record.Withdrawn > 0 && mayBeRoutine(&merged.Record) {
		k.syncs.add(jobFor(u.Account, true))
	}
}

// syncRecord exchanges a record with all other regions. It fails only when this region's store does.
func (k *Keeper) syncRecord(ctx context.Context, account quota.Account) (syncResult, error) {
	return k.syncWithin(ctx, quota.Usage{Account: account}, cluster.PeerTimeout(k.self.Policy(account.Policy)))
}

// joinSync is syncRecord for all decisions on a record that were charged within gatherTime.
// A sync stops accepting them before it reads the record, so it carries the charge of each.
func (k *Keeper) joinSync(ctx context.Context, account quota.Account) (syncResult, error) {
	return k.decisions.join(ctx, k.work, account.Key, func(ctx context.Context, depart func()) (syncResult, error) {
		time.Sleep(gatherTime)
		depart()
		synced, err := k.syncRecord(ctx, account)
		if err == nil && (k.lacksOwnUsage(&synced.Copy) || k.missedSpender(&synced)) {
			synced.Copy, _ = k.restore(ctx, &synced.Copy, k.askLedger(ctx, account)) // the copy decides in any case
		}
		return synced, err
	})
}

// syncWithin is syncRecord with a timeout, which first merges u.Record into the region's copy.
func (k *Keeper) syncWithin(ctx context.Context, u quota.Usage, timeout time.Duration) (syncResult, error) {
	sent, err := k.copyToSend(ctx, u, timeout)
	if err != nil {
		return syncResult{}, err
	}
	return k.syncWithAll(ctx, u, sent, timeout), nil
}

// copyToSend merges u.Record into the region's copy, and returns that.
func (k *Keeper) copyToSend(ctx context.Context, u quota.Usage, timeout time.Duration) (quota.Copy, error) {
	if _, same := k.marks.(byUpdates); !same && u.Record.Empty() {
		read := k.marks.Read(ctx, []quota.Account{u.Account})[0]
		if read.Err == nil && covers(&read.Value, &u.Record) {
			return read.Value, nil
		}
	}
	return retry(ctx, timeout, func(ctx context.Context) (quota.Copy, error) {
		return k.updateRecord(ctx, quota.Update{Account: u.Account, Merge: u.Record})
	})
}

// covers reports whether a copy can be sent as it is, without a merge of what a job holds.
func covers(c *quota.Copy, held *quota.Record) bool {
	return c.Record.Terms.Known() && !c.Record.Empty() && !report.Adds(held, &c.Record)
}

func (k *Keeper) syncWithAll(ctx context.Context, u quota.Usage, sent quota.Copy, timeout time.Duration) syncResult {
	if sent.Record.Empty() { // the store has dropped the terms, but another region may have usage
		sent.Record = sent.Record.Merge(u.Record)
	}
	readAt := time.Now()
	merged, missing := k.exchange(ctx, quota.Usage{Account: u.Account, Record: sent.Record}, timeout)
	missing = k.withoutDrained(missing)
	update := k.updateAfterSync(u.Account, &sent, merged, missing)
	stored, err := k.updateRecord(ctx, update)
	return syncResult{Copy: k.copyAfterSync(&update, &sent, report.Result[quota.Copy]{Value: stored, Err: err}, readAt), missing: missing}
}

// withoutDrained excuses drained regions. One may be switched off at any moment, and gossip needs seconds to notice.
func (k *Keeper) withoutDrained(missing []string) []string {
	return slices.DeleteFunc(missing, func(region string) bool { return k.self.Retired(region) && k.isSilent(region) })
}

// updateAfterSync returns what the store has to learn from a sync, given the sent record merged with all replies.
func (k *Keeper) updateAfterSync(account quota.Account, sent *quota.Copy, merged quota.Record, missing []string) quota.Update {
	update := quota.Update{Account: account, Merge: merged}
	if len(missing) == 0 {
		update.Merge.Agreed, update.Synced = max(merged.Agreed, sent.Record.Total().Spent), sent.Version
	}
	update.Merge.Compared = merged.Compared && !k.lostWriter(&merged, sent.Version.Writer) || !k.ledgerAnswers()
	return update
}

// copyAfterSync returns the copy that the store's answer to that update stands for. It queues a record that has changed since it was read.
func (k *Keeper) copyAfterSync(update *quota.Update, sent *quota.Copy, stored report.Result[quota.Copy], readAt time.Time) quota.Copy {
	merged := stored.Value
	if stored.Err != nil { // the replies still decide this sync
		merged = *sent
	}
	if stored.Err != nil || merged.Record.Empty() {
		merged.Record = update.Merge
	}
	if merged.Version != sent.Version {
		k.changedSince(update.Account, &sent.Record, sent.Version, readAt)
	}
	return merged
}

// FitsAlone reports whether a cost fits this region's fraction of a record.
func (k *Keeper) FitsAlone(r *quota.Record, limit, cost int64) bool {
	unagreed := r.Total().Spent - r.Agreed
	return (unagreed+cost)*int64(len(k.Regions())) <= r.Remaining(limit)+unagreed
}

// exchange sends a record to all other regions and merges their replies into it. It does not wait
// for regions that failed their last sync, but still calls them, to learn when they are back.
func (k *Keeper) exchange(ctx context.Context, u quota.Usage, timeout time.Duration) (merged quota.Record, missing []string) {
	type reply struct {
		region string
		record quota.Record
		err    error
	}
	merged, missing = u.Record, cluster.Without(k.Regions(), k.self.Region)
	awaited := slices.DeleteFunc(slices.Clone(missing), k.isSilent)
	replies := make(chan reply, len(missing))
	for _, region := range missing {
		k.work.Go(func() {
			record, err := k.syncWith(context.WithoutCancel(ctx), region, u, timeout)
			replies <- reply{region, record, err}
		})
	}
	for len(awaited) > 0 {
		select {
		case <-ctx.Done():
			return merged, missing
		case r := <-replies:
			if awaited = cluster.Without(awaited, r.region); r.err == nil {
				merged, missing = merged.Merge(r.record), cluster.Without(missing, r.region)
			}
		}
	}
	return merged, missing
}

func (k *Keeper) syncWith(ctx context.Context, region string, u quota.Usage, timeout time.Duration) (quota.Record, error) {
	return askRegion(ctx, k, region, timeout, func(ctx context.Context) (quota.Record, error) { return k.peers.SyncQuota(ctx, region, u) })
}

// askRegion repeats a call until the timeout, and notes what that shows about the region. A silent region gets one call at a time.
func askRegion[T any](ctx context.Context, k *Keeper, region string, timeout time.Duration, call func(context.Context) (T, error)) (reply T, err error) {
	began, health := time.Now(), k.regionHealth(region)
	if health.silent.Load() {
		if !health.probing.CompareAndSwap(false, true) {
			return reply, quota.ErrUnavailable
		}
		defer health.probing.Store(false)
	}
	reply, err = retry(ctx, timeout, call)
	k.metrics.Asked(region, err)
	if err == nil {
		health.answered.Store(new(time.Now()))
		if batch.Patience(ctx) == 0 || health.roundTrip.Load() == 0 {
			health.roundTrip.Store(int64(time.Since(began)))
		}
	}
	// One lost message is no outage: the region must have answered nothing since.
	last := health.answered.Load()
	health.silent.Store(err != nil && (last == nil || last.Before(began)))
	return reply, err
}

// retry repeats an idempotent call until it succeeds or the timeout has passed.
func retry[T any](ctx context.Context, timeout time.Duration, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		result, err := call(ctx)
		if err == nil || errors.Is(err, errors.ErrUnsupported) {
			return result, err
		}
		select {
		case <-ctx.Done():
			return result, err
		case <-time.After(syncRetryPause):
		}
	}
}
