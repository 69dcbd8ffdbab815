package records

import (
	"cmp"
	"context"

	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
)

// reporter gives records to the ledger, and notes in the store what that has.
type reporter struct{ base }

func (rp *reporter) reportUsage(ctx context.Context, jobs []job) {
	failed, _ := rp.sendReports(ctx, jobs)
	for _, j := range failed {
		rp.queues.reports.retry(j)
	}
}

// sendReports sends records to the ledger and merges its replies, which restores a region that lost its data.
func (rp *reporter) sendReports(ctx context.Context, jobs []job) (failed []job, err error) {
	usage := make([]quota.Usage, len(jobs))
	for i := range jobs {
		usage[i] = jobs[i].Usage
		if u := &usage[i]; u.Denied { // a correction may have made room while the report waited
			u.Denied = u.Record.Remaining(u.Account.Limit) < jobs[i].deniedBelow
		}
	}
	records, err := rp.ledger.report(ctx, usage, reportTimeout)
	if err != nil {
		return jobs, err
	}
	for i := range records {
		records[i].Compared = true
	}
	errs := rp.acknowledge(ctx, report.Ledger, jobs, records)
	for i, err := range errs {
		if err != nil {
			failed = append(failed, jobs[i])
		} else if restores(&records[i], &jobs[i].Record) {
			rp.queues.syncs.add(jobFor(jobs[i].Account, true))
		}
	}
	return failed, cmp.Or(errs...)
}

// acknowledge notes in the store that a receiver has the jobs' versions, and merges those of its replies that hold news.
func (rp *reporter) acknowledge(ctx context.Context, by report.Receiver, jobs []job, replies []quota.Record) []error {
	var merges, marks []int
	sent := make([]report.Sent, 0, len(jobs))
	var updates []quota.Update
	for i := range jobs {
		j := &jobs[i]
		if one := (report.Sent{Account: j.Account, Version: j.version}); report.Adds(&replies[i], &j.Record) || replies[i].Compared && !j.Record.Compared {
			merges, updates = append(merges, i), append(updates, acknowledgement(by, one, replies[i]))
		} else {
			marks, sent = append(marks, i), append(sent, one)
		}
	}
	results := make([]report.Result[bool], len(jobs))
	for n, result := range rp.store.marks.Mark(ctx, by, sent) {
		results[marks[n]] = result
	}
	for n, stored := range rp.store.updateAll(ctx, updates) {
		j, reply := &jobs[merges[n]], &replies[merges[n]]
		results[merges[n]] = changedAfter(by, stored)
		ended := stored.Err == nil && stored.Value.Version.Writer != j.version.Writer
		if ended && report.IsAhead(reply.Writers[j.version.Writer], j.Record.Writers[j.version.Writer]) {
			rp.backlog.wentBack(j.created)
		}
	}
	errs := make([]error, len(jobs))
	for i, changed := range results {
		errs[i] = changed.Err
		if j := &jobs[i]; changed.Value {
			rp.changedSince(j.Account, &j.Record, j.readAt())
		}
	}
	return errs
}

// restores reports whether the ledger knows a writer or a change of credit that the regions did not.
func restores(ledger, synced *quota.Record) bool {
	return len(ledger.Writers) > len(synced.Writers) || ledger.Granted > synced.Granted || ledger.Withdrawn > synced.Withdrawn || ledger.Waived > synced.Waived
}
