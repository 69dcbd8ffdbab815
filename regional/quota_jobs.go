package regional

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/quota"
)

const (
	// A change that is not urgent reaches the other regions within 5 s and the ledger within 30 s.
	syncDelay   = 4 * time.Second
	reportDelay = 20 * time.Second
	// replayDelay separates attempts to charge what was admitted without the store.
	replayDelay = time.Second
	// scanPause separates scans for records that a crashed node left behind.
	scanPause = 30 * time.Second
	// syncTimeout is generous, so that a backlog slows syncs down instead of failing and repeating them.
	syncTimeout   = 3 * time.Second
	reportTimeout = 5 * time.Second
)

// quotaState is the background work on usage records. A change passes from
// replays to syncs to reports.
type quotaState struct {
	store                   RecordStore // nil if the Store is none
	updates                 chan struct{}
	replays, syncs, reports *jobQueue
	health                  sync.Map // *regionHealth by region
	regions                 atomic.Pointer[regionList]
	gathering               sync.Map // *sharedSync by record key
	scans                   sync.Once
	ledgerDown              atomic.Bool
}

func (l *Limiter) initQuotas() {
	q := &l.quotas
	q.store, _ = l.Store.(RecordStore)
	q.regions.Store(&regionList{})
	q.updates = make(chan struct{}, maxRecordUpdates)
	q.replays = &jobQueue{limiter: l, name: "replay", delay: replayDelay, batch: maxRecordUpdates, workers: 1, maxRetries: 2 * maxJobs, run: l.replay}
	q.syncs = &jobQueue{limiter: l, name: "sync", delay: syncDelay, batch: 64, workers: 4, maxRetries: maxJobs / 2, run: l.sync}
	q.reports = &jobQueue{limiter: l, name: "report", delay: reportDelay, batch: 500, workers: 2, maxRetries: maxJobs / 2, run: l.reportUsage}
}

func (l *Limiter) replay(ctx context.Context, jobs []job) {
	parallel(jobs, func(_ int, j job) {
		if _, err := l.addUnits(ctx, j.Account, j.units); errors.Is(err, quota.ErrNotApplied) {
			l.quotas.replays.retry(j)
		} else {
			l.quotas.syncs.add(job{Usage: j.Usage, urgent: true})
		}
	})
}

func (l *Limiter) sync(ctx context.Context, jobs []job) {
	parallel(jobs, func(i int, j job) {
		// During an outage, one job of each batch is enough to notice its end.
		if i > 0 && len(j.missing) > 0 && len(slices.DeleteFunc(slices.Clone(j.missing), l.isAwaited)) == 0 {
			l.quotas.syncs.retry(j)
			return
		}
		synced, err := l.syncWithin(ctx, j.Account, syncTimeout)
		if err == nil && l.Ledger != nil && (synced.Unreported || j.urgent || j.Denied) {
			// A grant or refund that arrived since the denial makes it obsolete.
			usage := quota.Usage{Account: j.Account, Record: synced.Record, Denied: j.Denied && synced.Record.Remaining(j.Account.Limit) < j.deniedCost}
			l.quotas.reports.add(job{Usage: usage, version: synced.Version, urgent: j.urgent || j.Denied})
			j.Denied = false
		}
		if j.missing = synced.missing; err != nil || len(j.missing) > 0 {
			l.quotas.syncs.retry(j)
		}
	})
}

// reportUsage sends records to the ledger and merges its replies, which restores a region that lost its data.
func (l *Limiter) reportUsage(ctx context.Context, jobs []job) {
	usage := make([]quota.Usage, len(jobs))
	for i, j := range jobs {
		usage[i] = j.Usage
	}
	calling, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	records, err := l.Ledger.ReportUsage(calling, usage)
	failed := err != nil || len(records) != len(jobs)
	if wasDown := l.quotas.ledgerDown.Swap(failed); failed && !wasDown {
		slog.Warn("cannot report quota usage; it stays in Redis and is reported later", "region", l.Region, "error", err)
	}
	parallel(jobs, func(i int, j job) {
		if failed {
			l.quotas.reports.retry(j)
			return
		}
		if _, err := l.updateRecord(ctx, quota.Update{Account: j.Account, Merge: records[i], Reported: j.version}); err != nil {
			l.quotas.reports.retry(j)
		} else if restores(records[i], j.Record) {
			l.quotas.syncs.add(job{Usage: quota.Usage{Account: j.Account}, urgent: true})
		}
	})
}

// restores reports whether the ledger knows a writer or a credit that the regions did not.
func restores(ledger, synced quota.Record) bool {
	return len(ledger.Writers) > len(synced.Writers) || ledger.Granted > synced.Granted || ledger.Waived > synced.Waived
}

// startScans has one node of the region look for records whose jobs were lost in a crash or dropped.
//
//nolint:contextcheck,nolintlint // scans last until Close; the finding would be at the callers
func (l *Limiter) startScans() {
	if l.quotas.store == nil {
		return
	}
	l.quotas.scans.Do(func() {
		ctx, cancel := context.WithCancel(context.Background())
		l.work.Go(func() {
			defer cancel()
			<-l.done
		})
		l.work.Go(func() {
			for l.sleep(scanPause) {
				l.quotaRegions() // an idle node must also know the regions before it loses one
				if pick(append(without(l.Peers.Nodes(), l.Node), l.Node), "scan") == l.Node {
					_ = l.quotas.store.ScanRecords(ctx, l.requeue) // the store logs its failures
				}
			}
		})
	})
}

func (l *Limiter) requeue(c quota.Copy) {
	if c.Unsynced || c.Unreported && l.Ledger != nil {
		l.quotas.syncs.retry(job{Usage: quota.Usage{Account: c.Account}})
	}
}
