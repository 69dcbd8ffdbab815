package records

import (
	"context"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/batch"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// syncFirsts has new records reported at once: the ledger may hold more of one that this region had lost.
func (s *Syncer) syncFirsts(ctx context.Context, jobs []job) {
	jobs = slices.Clone(jobs) // the queue still reads them
	for i := range jobs {
		jobs[i].urgent = true
	}
	s.sync(batch.WithPatience(ctx, jobTick), jobs)
}

// sync handles a whole batch in each step, since every customer's first check of a period creates a record.
func (s *Syncer) sync(ctx context.Context, queued []job) {
	if !slices.ContainsFunc(queued, func(j job) bool { return j.urgent }) {
		ctx = batch.WithPatience(ctx, jobTick)
	}
	jobs := make([]job, 0, len(queued))
	for i, j := range queued {
		// During an outage, one job of each batch is enough to notice its end.
		if i > 0 && len(j.missing) > 0 && len(slices.DeleteFunc(slices.Clone(j.missing), s.regions.isAwaited)) == 0 {
			s.queues.syncs.retry(j)
		} else {
			jobs = append(jobs, j)
		}
	}
	var unread []quota.Account
	sent := s.copiesToSend(ctx, jobs)
	for i, synced := range s.syncCopies(ctx, jobs, sent, syncTimeout) {
		if j := &jobs[i]; synced.Err == nil {
			s.concludeSync(j, &sent[i].Value.Record, &synced.Value)
		} else {
			j.missing, unread = nil, append(unread, j.Account)
			s.queues.syncs.retry(*j)
		}
	}
	if closing := s.work.Context().Err() != nil; closing {
		s.handOverRecent(ctx, unread)
	}
}

// handOverRecent stands in for the last sync of a node whose store does not answer.
// Without it, the other regions might never learn that this region has charged the records.
func (s *Syncer) handOverRecent(ctx context.Context, accounts []quota.Account) {
	var usage []quota.Usage
	for _, account := range accounts {
		if record := s.recent.record(account.Key); record.Terms.Known() {
			usage = append(usage, quota.Usage{Account: account, Record: record, Handover: true})
		}
	}
	s.regions.exchange(ctx, cluster.PeerTimeout(nil), usage...)
}

// concludeSync queues the report of a synced record, and another sync if a region did not answer.
func (s *Syncer) concludeSync(j *job, sent *quota.Record, synced *syncResult) {
	// Under new terms, the other regions need what the replies revealed, and to hear that the record is compared.
	revealed := synced.Record.Total().Spent > sent.Total().Spent || synced.Record.Compared != sent.Compared
	if j.newTerms && revealed {
		s.queues.syncs.add(jobFor(j.Account, true))
	}
	// A region that has taken other records may only have met a short failure of one shard.
	refused := len(j.missing) == 0 && slices.ContainsFunc(synced.missing, func(region string) bool { return !s.regions.isSilent(region) })
	j.missing, j.missedSince = synced.missing, earliest(j.missedSince, j.created)
	if s.ledger.HasLedger() && (!j.reported || synced.Unreported) {
		if report := reportOf(j, &synced.Copy); !synced.Record.Empty() || report.Denied || !synced.Record.Compared {
			report.created = j.created
			s.queues.reports.add(report)
		}
		j.reported, j.created, j.Denied = true, time.Time{}, false
	}
	if refused {
		j.urgent = true
		s.queues.syncs.add(*j)
	} else if len(j.missing) > 0 {
		s.queues.syncs.retry(*j)
	}
}

// reportOf returns the job that reports a record after its sync.
func reportOf(j *job, synced *quota.Copy) job {
	report := job{Usage: usageOf(j.Account, synced.Record), version: synced.Version}
	report.Readings = append(slices.Clone(j.Readings), report.Readings...)
	// A grant, a refund or another plan that arrived since the denial makes it obsolete.
	samePlan := report.Account.Limit == j.Account.Limit && !report.Account.Unlimited
	outdated := j.deniedBefore(synced.Record.Granted + synced.Record.Waived)
	if j.Denied && samePlan && !outdated && synced.Record.Remaining(j.Account.Limit) < j.deniedBelow {
		report.Denied, report.DeniedCost, report.deniedBelow, report.deniedLeft = true, j.DeniedCost, j.deniedBelow, j.deniedLeft
		// A record beyond its limit can hold a tentative charge. A cost that exceeded all usage must not look small beside it.
		if r := &synced.Record; r.Remaining(j.Account.Limit) < 0 && j.DeniedCost > j.Account.Limit+r.NetGranted()-j.deniedLeft {
			report.DeniedCost = max(j.DeniedCost, r.Used()-r.NetWaived()+1)
		}
	}
	report.urgent = j.urgent || report.Denied || !synced.Record.Compared
	return report
}
