package spread

import (
	"context"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/records/copies"
	"github.com/weirhq/weir/regional/internal/records/queue"
)

// runFirsts has new records reported at once: the ledger may hold more of one that this region had lost.
func (s *Spreader) runFirsts(ctx context.Context, timing report.Timing, jobs []queue.Job) {
	jobs = slices.Clone(jobs) // the queue still reads them
	for i := range jobs {
		jobs[i].Urgent = true
	}
	s.syncJobs(ctx, jobs, copies.SyncOptions{Timeout: syncTimeout, Timing: timing, Patience: queue.Tick})
}

func (s *Spreader) runSyncs(ctx context.Context, timing report.Timing, jobs []queue.Job) {
	options := copies.SyncOptions{Timeout: syncTimeout, Timing: timing}
	if !slices.ContainsFunc(jobs, func(j queue.Job) bool { return j.Urgent }) {
		options.Patience = queue.Tick
	}
	s.syncJobs(ctx, jobs, options)
}

// syncJobs handles a whole batch in each step, since every customer's first check of a period creates a record.
func (s *Spreader) syncJobs(ctx context.Context, queued []queue.Job, o copies.SyncOptions) {
	jobs := make([]queue.Job, 0, len(queued))
	for i, j := range s.withoutSucceeded(ctx, o.Timing, queued) {
		// During an outage, one job of each batch is enough to notice its end.
		if i > 0 && len(j.Missing) > 0 && len(slices.DeleteFunc(slices.Clone(j.Missing), s.regions.IsAwaited)) == 0 {
			s.syncs.Retry(j)
		} else {
			jobs = append(jobs, j)
		}
	}

	var unread []queue.Job
	sent := s.copiesToSend(ctx, o.Timing, jobs)
	for i, synced := range s.syncCopies(ctx, jobs, sent, o) {
		if j := &jobs[i]; synced.Err == nil {
			s.concludeSync(j, &sent[i].Value.Record, &synced.Value)
		} else {
			j.Missing = nil
			unread = append(unread, *j)
			s.syncs.Retry(*j)
		}
	}

	if closing := s.work.Context().Err() != nil; closing {
		s.handOverRecent(ctx, unread)
	}
}

// handOverRecent stands in for the last sync of a node whose store does not answer.
// Without it, the other regions might never learn that this region has charged the records, or under which terms it has denied.
func (s *Spreader) handOverRecent(ctx context.Context, jobs []queue.Job) {
	var usage []quota.Usage
	for _, j := range jobs {
		if record := s.known.Recent.Record(j.Account.Key).Merge(j.Record); record.Terms.Known() {
			usage = append(usage, quota.Usage{Account: j.Account, Record: record, Handover: true})
		}
	}
	s.regions.Exchange(ctx, copies.SyncOptions{Timeout: cluster.PeerTimeout(nil)}, usage...)
}

// concludeSync queues the report of a synced record, and another sync if one is needed.
func (s *Spreader) concludeSync(j *queue.Job, sent *quota.Record, synced *Synced) {
	// Under new terms, the other regions need what the replies revealed, and to hear that the record is compared.
	revealed := synced.Record.Total().Spent > sent.Total().Spent || synced.Record.Compared != sent.Compared
	if j.NewTerms && revealed {
		s.Queue(j.Account, Urgent)
	}

	// The record bears out a denial only once it has the held corrections that caused it.
	if j.Denied && s.known.Sums.Total(j.Account.Key).Charged > 0 {
		denial := *j
		denial.Created = time.Now() // the report below takes its usage
		s.syncs.Retry(denial)
	}

	// A region that has taken other records may only have met a short failure of one shard.
	answers := func(region string) bool { return !s.regions.IsSilent(region) }
	refused := len(j.Missing) == 0 && slices.ContainsFunc(synced.Missing, answers)
	j.Missing = synced.Missing
	j.MissedSince = queue.Earliest(j.MissedSince, j.Created)

	if s.ledger.Exists() && (!j.Reported || synced.Unreported) {
		if next := reportOf(j, &synced.Copy); !synced.Record.Empty() || next.Denied || !synced.Record.Compared {
			next.Created = j.Created
			s.reports.Add(next)
		}
		j.Reported = true
		j.Created = time.Time{}
		j.Denied = false
	}

	j.Version = synced.Version
	if refused {
		s.advance(*j, Urgent)
	} else if len(j.Missing) > 0 {
		s.syncs.Retry(*j)
	}
}
