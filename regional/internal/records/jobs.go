package records

import (
	"context"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/batch"
	"github.com/weirhq/weir/quota"
)

const (
	// A change that is not urgent reaches another copy within 5 s and the ledger within 30 s.
	syncDelay   = 4 * time.Second
	reportDelay = 20 * time.Second
	// firstDelay is that of a new record. Coordinators take a meter for unused after 2 s without a report.
	firstDelay = 500 * time.Millisecond
	// reportEvery separates the batches of a busy node. Each costs the ledger as much as 50 records do.
	reportEvery = time.Second
	// replayDelay separates attempts to give the store what it missed.
	replayDelay = time.Second
	// syncTimeout is generous, so that a backlog slows syncs down instead of failing and repeating them.
	syncTimeout = 3 * time.Second
	syncBatch   = 64
	firstBatch  = 128
)

func (k *Keeper) sync(ctx context.Context, jobs []job) {
	// The store answers a few records at a time, and they would each leave in a request of their own.
	if !slices.ContainsFunc(jobs, func(j job) bool { return j.urgent }) {
		ctx = batch.WithPatience(ctx, jobTick)
	}
	background.Parallel(jobs, func(i int, j job) {
		// During an outage, one job of each batch is enough to notice its end.
		if i > 0 && len(j.missing) > 0 && len(slices.DeleteFunc(slices.Clone(j.missing), k.isAwaited)) == 0 {
			k.syncs.retry(j)
			return
		}
		synced, err := k.syncJob(ctx, &j)
		if err == nil {
			k.concludeSync(&j, &synced)
			return
		}
		if closing := k.work.Context().Err() != nil; closing {
			k.handOverRecent(ctx, j.Account)
		}
		j.missing = nil
		k.syncs.retry(j)
	})
}

// concludeSync queues the report of a synced record, and another sync if a region did not answer.
func (k *Keeper) concludeSync(j *job, synced *syncResult) {
	if k.ledger.HasLedger() && (!j.reported || synced.Unreported) {
		if report := reportOf(j, &synced.Copy); !synced.Record.Empty() || report.Denied || !synced.Record.Compared {
			if !j.reported {
				report.created = j.created
			}
			k.reports.add(report)
		}
		j.reported, j.Denied = true, false
	}
	if j.missing = synced.missing; len(j.missing) > 0 {
		k.syncs.retry(*j)
	}
}

// syncJob sends a job's record to all regions.
func (k *Keeper) syncJob(ctx context.Context, j *job) (syncResult, error) {
	sent, err := k.copyToSend(ctx, j.Usage, syncTimeout)
	if err != nil {
		return syncResult{}, err
	}
	synced := k.syncWithAll(ctx, j.Usage, sent, syncTimeout)
	// A region that has the new terms takes its copy as complete, so it needs what the replies revealed.
	if j.newTerms && synced.Record.Total().Spent > sent.Record.Total().Spent {
		k.syncs.add(jobFor(j.Account, true))
	}
	return synced, nil
}

// reportOf returns the job that reports a record after its sync.
func reportOf(j *job, synced *quota.Copy) job {
	report := job{Usage: usageOf(j.Account, synced.Record), version: synced.Version}
	report.Readings = append(slices.Clone(j.Readings), report.Readings...)
	// A grant, a refund or another plan that arrived since the denial makes it obsolete.
	samePlan := report.Account.Limit == j.Account.Limit && !report.Account.Unlimited
	if j.Denied && samePlan && synced.Record.Remaining(j.Account.Limit) < j.deniedBelow {
		report.Denied, report.DeniedCost, report.deniedBelow, report.deniedLeft = true, j.DeniedCost, j.deniedBelow, j.deniedLeft
		// A record beyond its limit can hold a tentative charge. A cost that exceeded all usage must not look small beside it.
		if r := &synced.Record; r.Remaining(j.Account.Limit) < 0 && j.DeniedCost > j.Account.Limit+r.NetGranted()-j.deniedLeft {
			report.DeniedCost = max(j.DeniedCost, r.Used()-r.NetWaived()+1)
		}
	}
	report.urgent = j.urgent || report.Denied || !synced.Record.Compared
	return report
}
