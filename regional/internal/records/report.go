package records

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
)

const (
	// reportTimeout tells a failed ledger from a slow one, which all nodes have to share.
	reportTimeout = 30 * time.Second
	// closingTimeout ends a report when the node stops.
	closingTimeout = 5 * time.Second
	// A report should take about reportTime. Its size adapts, so that a slow ledger answers before the timeout.
	reportTime                                    = time.Second
	minReportSize, firstReportSize, maxReportSize = 8, 125, 500
)

// pace is the number of records in a report.
type pace struct{ size atomic.Int64 }

func (p *pace) batch() int { return int(p.size.Load()) }

// adapt takes note of how long a report of n records took.
func (p *pace) adapt(n int, took time.Duration) {
	switch size := p.size.Load(); {
	case took > reportTime:
		p.size.Store(max(minReportSize, min(size, int64(n)*int64(reportTime)/int64(took))))
	case took < reportTime/2 && int64(n) >= size:
		p.size.Store(min(maxReportSize, size+size/2))
	}
}

func (k *Keeper) reportUsage(ctx context.Context, jobs []job) {
	failed, _ := k.sendReports(ctx, jobs)
	for _, j := range failed {
		k.reports.retry(j)
	}
}

// sendReports sends records to the ledger and merges its replies, which restores a region that lost its data.
func (k *Keeper) sendReports(ctx context.Context, jobs []job) (failed []job, err error) {
	usage := make([]quota.Usage, len(jobs))
	for i := range jobs {
		usage[i] = jobs[i].Usage
	}
	records, err := k.report(ctx, usage, reportTimeout)
	if err != nil {
		return jobs, err
	}
	for i := range records {
		records[i].Compared = true
	}
	errs := k.acknowledge(ctx, report.Ledger, jobs, records)
	for i, err := range errs {
		if err != nil {
			failed = append(failed, jobs[i])
		} else if restores(&records[i], &jobs[i].Record) {
			k.syncs.add(jobFor(jobs[i].Account, true))
		}
	}
	return failed, cmp.Or(errs...)
}

// acknowledge notes in the store that a receiver has the jobs' versions, and merges those of its replies that hold news.
func (k *Keeper) acknowledge(ctx context.Context, by report.Receiver, jobs []job, replies []quota.Record) []error {
	var merges, marks []int
	var sent []report.Sent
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
	for n, result := range k.marks.Mark(ctx, by, sent) {
		results[marks[n]] = result
	}
	for n, stored := range k.updateRecords(ctx, updates) {
		results[merges[n]] = changedAfter(by, stored)
	}
	errs := make([]error, len(jobs))
	for i, changed := range results {
		errs[i] = changed.Err
		if j := &jobs[i]; changed.Value {
			k.changedSince(j.Account, &j.Record, j.version, j.readAt())
		}
	}
	return errs
}

// report returns one record for each usage, or none and an error.
func (k *Keeper) report(ctx context.Context, usage []quota.Usage, timeout time.Duration) ([]quota.Record, error) {
	calling, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(k.work.Context(), func() {
		if background.Sleep(calling, closingTimeout) {
			cancel()
		}
	})()
	began, replies := time.Now(), k.ledgerReplies.Load()
	records, err := k.ledger.ReportUsage(calling, usage)
	k.pace.adapt(len(usage), time.Since(began))
	if err == nil && len(records) != len(usage) {
		err = fmt.Errorf("the ledger returned %d records for %d", len(records), len(usage))
	}
	if err != nil {
		// A ledger that has answered other reports meanwhile is only slow. Backing up the whole queue would add to the load.
		if k.ledgerReplies.Load() == replies {
			k.ledgerDown.Store(true)
		}
		k.warnings.Warn(ctx, "cannot report quota usage; it is kept and reported later", "region", k.self.Region, "error", err)
		return nil, err
	}
	k.ledgerReplies.Add(1)
	k.ledgerDown.Store(false)
	return records, nil
}

// restores reports whether the ledger knows a writer or a change of credit that the regions did not.
func restores(ledger, synced *quota.Record) bool {
	return len(ledger.Writers) > len(synced.Writers) || ledger.Granted > synced.Granted || ledger.Withdrawn > synced.Withdrawn || ledger.Waived > synced.Waived
}
