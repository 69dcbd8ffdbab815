package records

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/background"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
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

func (k *Keeper) replay(ctx context.Context, jobs []job) {
	background.Parallel(jobs, func(_ int, j job) {
		if _, err := k.addUnits(ctx, j.Account, j.units); errors.Is(err, quota.ErrNotApplied) {
			k.replays.retry(j)
		} else {
			k.syncs.add(job{Usage: j.Usage, urgent: true})
		}
	})
}

func (k *Keeper) sync(ctx context.Context, jobs []job) {
	background.Parallel(jobs, func(i int, j job) {
		// During an outage, one job of each batch is enough to notice its end.
		if i > 0 && len(j.missing) > 0 && len(slices.DeleteFunc(slices.Clone(j.missing), k.isAwaited)) == 0 {
			k.syncs.retry(j)
			return
		}
		synced, err := k.syncWithin(ctx, j.Account, syncTimeout)
		if err == nil && k.ledger.HasLedger() && (synced.Unreported || j.urgent || j.Denied) {
			// A grant or refund that arrived since the denial makes it obsolete.
			usage := quota.Usage{Account: j.Account, Record: synced.Record, Denied: j.Denied && synced.Record.Remaining(j.Account.Limit) < j.deniedCost}
			k.reports.add(job{Usage: usage, version: synced.Version, urgent: j.urgent || j.Denied})
			j.Denied = false
		}
		if j.missing = synced.missing; err != nil || len(j.missing) > 0 {
			k.syncs.retry(j)
		}
	})
}

// reportUsage sends records to the ledger and merges its replies, which restores a region that lost its data.
func (k *Keeper) reportUsage(ctx context.Context, jobs []job) {
	usage := make([]quota.Usage, len(jobs))
	for i, j := range jobs {
		usage[i] = j.Usage
	}
	calling, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	records, err := k.ledger.ReportUsage(calling, usage)
	failed := err != nil || len(records) != len(jobs)
	if k.ledgerDown.Store(failed); failed {
		k.warnings.Warn(ctx, "cannot report quota usage; it stays in Redis and is reported later", "region", k.self.Region, "error", err)
	}
	background.Parallel(jobs, func(i int, j job) {
		if failed {
			k.reports.retry(j)
			return
		}
		if _, err := k.updateRecord(ctx, quota.Update{Account: j.Account, Merge: records[i], Reported: j.version}); err != nil {
			k.reports.retry(j)
		} else if restores(records[i], j.Record) {
			k.syncs.add(job{Usage: quota.Usage{Account: j.Account}, urgent: true})
		}
	})
}

// restores reports whether the ledger knows a writer or a credit that the regions did not.
func restores(ledger, synced quota.Record) bool {
	return len(ledger.Writers) > len(synced.Writers) || ledger.Granted > synced.Granted || ledger.Waived > synced.Waived
}

// StartScans has one node of the region look for records whose jobs were lost in a crash or dropped.
//
//nolint:contextcheck,nolintlint // scans last until Close; the finding would be at the callers
func (k *Keeper) StartScans() {
	if k.Supported() {
		k.scans.Do(func() {
			k.work.Go(func() { background.Every(k.work.Context(), scanPause, k.scan) })
		})
	}
}

func (k *Keeper) scan() {
	k.Regions() // an idle node must also know the regions before it loses one
	if cluster.Pick(append(k.self.Neighbours(), k.self.Node), "scan") != k.self.Node {
		return
	}
	ctx := k.work.Context()
	if err := k.store.ScanRecords(ctx, k.requeue); err != nil && ctx.Err() == nil {
		k.warnings.Warn(ctx, "cannot scan Redis for usage that a crashed node left unreported; the Redis user needs SCAN and HGETALL", "region", k.self.Region, "error", err)
	}
}

func (k *Keeper) requeue(c quota.Copy) {
	if c.Unsynced || c.Unreported && k.ledger.HasLedger() {
		k.syncs.retry(job{Usage: quota.Usage{Account: c.Account}})
	}
}
