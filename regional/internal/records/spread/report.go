package spread

import (
	"cmp"
	"context"
	"slices"

	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/records/copies"
	"github.com/weirhq/weir/regional/internal/records/queue"
)

// reportOf returns the job that reports a record after its sync.
func reportOf(j *queue.Job, synced *quota.Copy) queue.Job {
	r := &synced.Record
	next := queue.Job{Usage: queue.UsageOf(j.Account, *r), Version: synced.Version}
	next.Readings = append(slices.Clone(j.Readings), next.Readings...)
	next.OnlyCounts = j.Reported || (j.OnlyCounts && j.Version.Writer == synced.Version.Writer)

	// A grant, a refund or another plan that arrived since the denial makes it obsolete.
	samePlan := next.Account.Limit == j.Account.Limit && !next.Account.Unlimited
	left := r.Remaining(j.Account.Limit)
	if j.Denied && samePlan && !j.DeniedBefore(r.Granted+r.Waived) && left < j.DeniedBelow {
		next.Denied = true
		next.DeniedCost = j.DeniedCost
		next.DeniedBelow = j.DeniedBelow
		next.Left = j.Left

		// A record beyond its limit can hold a tentative charge. A cost that exceeded all usage must not look small beside it.
		if left < 0 && j.DeniedCost > j.Account.Limit+r.NetGranted()-j.Left {
			next.DeniedCost = max(j.DeniedCost, r.Used()-r.NetWaived()+1)
		}
	}

	next.Urgent = (j.Urgent && !j.Reported) || next.Denied || !r.Compared
	return next
}

// reportHeldDenial has the ledger hear of a denial without the sync, which waits for the store.
func (s *Spreader) reportHeldDenial(j queue.Job) {
	h := s.known.Held.Find(j.Account.Key)
	if h == nil || h.Balance(j.Account.Limit).AnsweredAt.IsZero() || !s.ledger.Exists() {
		return
	}
	if denial := reportOf(&j, &quota.Copy{Record: h.Snapshot().Record.Merge(j.Record)}); denial.Denied {
		s.reports.Add(denial)
	}
}

func (s *Spreader) runReports(ctx context.Context, timing report.Timing, jobs []queue.Job) {
	due := s.renew(ctx, timing, jobs)
	if len(due) == 0 {
		return
	}

	failed, _ := s.sendReports(ctx, timing, due)
	for _, j := range failed {
		j.OnlyCounts = false // the mark may be its own, whose reply it has missed
		s.reports.Retry(j)
	}
}

// renew lets one report of a record serve the region. Claims rotate, so several nodes hold one:
// the first that is due takes the store's latest counts, and the others are left out.
// Until then, each node keeps what it has read, which no failure of the store can take.
func (s *Spreader) renew(ctx context.Context, timing report.Timing, jobs []queue.Job) (due []queue.Job) {
	var shared []queue.Job
	for i := range jobs {
		if jobs[i].OnlyCounts {
			shared = append(shared, jobs[i])
		} else {
			due = append(due, jobs[i])
		}
	}

	for i, stored := range s.read(ctx, timing, shared) {
		switch j := &shared[i]; {
		case stored.Err != nil:
			due = append(due, *j)
		case !j.IsOvertaken(&stored.Value):
			due = append(due, j.Renewed(&stored.Value))
		}
	}
	return due
}

// sendReports sends records to the ledger and merges its replies, which restores a region that lost its data.
func (s *Spreader) sendReports(ctx context.Context, timing report.Timing, jobs []queue.Job) (failed []queue.Job, err error) {
	usage := make([]quota.Usage, len(jobs))
	for i := range jobs {
		usage[i] = jobs[i].Usage
		if u := &usage[i]; u.Denied { // a correction may have made room while the report waited
			u.Denied = u.Record.Remaining(u.Account.Limit) < jobs[i].DeniedBelow
		}
	}

	replies, err := s.ledger.Report(ctx, timing, usage, copies.ReportTimeout)
	if err != nil {
		return jobs, err
	}

	errs := s.acknowledge(ctx, timing, report.Ledger, jobs, replies)
	for i, err := range errs {
		if err != nil {
			failed = append(failed, jobs[i])
		} else if restores(&replies[i], &jobs[i].Record) {
			s.Queue(jobs[i].Account, Urgent)
		}
	}
	return failed, cmp.Or(errs...)
}

// acknowledge notes in the store that a receiver has the jobs' versions, and merges those of its replies that hold news.
func (s *Spreader) acknowledge(ctx context.Context, timing report.Timing, by report.Receiver, jobs []queue.Job, replies []quota.Record) []error {
	var merged, marked []int
	for i := range jobs {
		if sent := &jobs[i].Record; report.Adds(&replies[i], sent) || (replies[i].Compared && !sent.Compared) {
			merged = append(merged, i)
		} else {
			marked = append(marked, i)
		}
	}

	marks := make([]report.Sent, len(marked))
	for n, i := range marked {
		marks[n] = sentBy(&jobs[i])
	}
	updates := make([]quota.Update, len(merged))
	for n, i := range merged {
		updates[n] = copies.Acknowledgement(by, sentBy(&jobs[i]), replies[i])
	}

	changed := make([]report.Result[bool], len(jobs))
	for n, result := range s.store.Mark(ctx, timing, by, marks) {
		changed[marked[n]] = result
	}
	for n, stored := range s.store.UpdateAll(ctx, timing, updates) {
		i := merged[n]
		changed[i] = copies.ChangedAfter(by, stored)

		writer := jobs[i].Version.Writer
		ended := stored.Err == nil && stored.Value.Version.Writer != writer
		if ended && report.IsAhead(replies[i].Writers[writer], jobs[i].Record.Writers[writer]) {
			s.known.Backlog.WentBack(jobs[i].Created)
		}
	}

	errs := make([]error, len(jobs))
	for i := range jobs {
		errs[i] = changed[i].Err
		if j := &jobs[i]; changed[i].Value && j.Version.Writer != "" {
			s.changedSince(j.Account, &j.Record, j.Version, j.ReadAt())
		}
	}
	return errs
}

func sentBy(j *queue.Job) report.Sent { return report.Sent{Account: j.Account, Version: j.Version} }

// restores reports whether the ledger knows a writer or a change of credit that the regions did not.
func restores(ledger, synced *quota.Record) bool {
	return len(ledger.Writers) > len(synced.Writers) ||
		ledger.Granted > synced.Granted || ledger.Withdrawn > synced.Withdrawn || ledger.Waived > synced.Waived
}
