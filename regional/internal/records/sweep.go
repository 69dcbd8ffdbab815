package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// scanPause separates scans for records that a crashed node left behind.
const scanPause = 30 * time.Second

// StartScans has one node of the region look for records whose jobs were lost in a crash or dropped.
// It also starts every node's refresh.
//
//nolint:contextcheck,nolintlint // scans last until Close; the finding would be at the callers
func (k *Keeper) StartScans() {
	if k.Supported() {
		k.scans.Do(func() {
			k.work.Go(func() { background.Every(k.work.Context(), scanPause, k.scan) })
			k.work.Go(func() { background.Every(k.work.Context(), scanPause, k.refresh) })
		})
	}
}

// refresh updates the list of regions and forgets old usage. It has its own loop, since a scan of many records takes minutes.
func (k *Keeper) refresh() {
	k.Regions() // an idle node must also know the regions before it loses one
	if k.storeHasRecent(k.work.Context()) {
		k.recent.age()
	}
}

func (k *Keeper) scan() {
	if !k.HasOtherCopies() || cluster.Pick(append(k.self.Neighbours(), k.self.Node), "scan") != k.self.Node {
		return
	}
	ctx, began, kept := k.work.Context(), time.Now(), true
	wanted := func(c *quota.Copy) bool {
		if k.isBehind(c) {
			return !k.readAgainLater(c)
		}
		return c.Record.Empty() && c.Account.End.IsZero() // the empty lifetime records of older versions expire after a sync
	}
	err := k.sweep(ctx, k.pace.batch, wanted, func(copies []quota.Copy) error {
		kept = k.requeue(ctx, copies) && kept
		return nil
	})
	if err != nil && ctx.Err() == nil {
		k.warnings.Warn(ctx, "cannot scan Redis for usage that a crashed node left unreported; the Redis user needs SCAN and HGETALL", "region", k.self.Region, "error", err)
	} else if err == nil && kept {
		k.Backlog() // which may still confirm the scan before this one
		k.backlog.scanEnded(began)
	}
}

// readAgainLater queues routine usage that is so recent that a node's job for it may not be due yet, and reports whether it did.
// The scan would otherwise report it a second time.
func (k *Keeper) readAgainLater(c *quota.Copy) bool {
	return time.Since(c.Record.Terms.At) < syncDelay+reportEvery && k.needsNoSync(c) && k.routine.add(jobFor(c.Account, false))
}

// requeue takes over the records that a scan found, and reports whether it had room for all. Routine usage
// is delivered at once, so that the ledger sets the pace of the scan.
func (k *Keeper) requeue(ctx context.Context, copies []quota.Copy) (kept bool) {
	var routine []job
	kept = true
	for i := range copies {
		if c := &copies[i]; k.needsNoSync(c) {
			routine = append(routine, routineJob(c, c.Record.Terms.At))
		} else {
			kept = k.syncs.retry(jobFor(c.Account, false)) && kept
		}
	}
	return k.deliver(ctx, routine) && kept
}

// Flush sends the usage that this node and its region's store hold to the live regions and the ledger.
func (k *Keeper) Flush(ctx context.Context) error {
	if !k.Supported() {
		return nil
	}
	if n := k.held.count(); n > 0 {
		return fmt.Errorf("%d usage records wait in memory for Redis to answer", n)
	}
	// Queued jobs hold terms and denials that the store lacks. They stay queued, which does no harm.
	for batch := range slices.Chunk(slices.Concat(k.firsts.pending(), k.syncs.pending(), k.reports.pending()), syncBatch) {
		if err := k.flush(ctx, batch); err != nil {
			return err
		}
	}
	wanted := func(c *quota.Copy) bool { return k.isBehind(c) || mayBeRoutine(&c.Record) }
	return k.sweep(ctx, k.syncs.batch, wanted, func(copies []quota.Copy) error {
		jobs := make([]job, len(copies))
		for i, c := range copies {
			jobs[i] = jobFor(c.Account, false)
		}
		return k.flush(ctx, jobs)
	})
}

func (k *Keeper) flush(ctx context.Context, jobs []job) error {
	reports, errs := make([]job, len(jobs)), make([]error, len(jobs))
	background.Parallel(jobs, func(i int, j job) {
		synced, err := k.syncWithin(ctx, j.Usage, syncTimeout)
		if at := slices.IndexFunc(synced.missing, func(r string) bool { return slices.Contains(k.self.Regions(), r) }); at >= 0 {
			err = fmt.Errorf("no answer from region %s", synced.missing[at])
		}
		reports[i], errs[i] = reportOf(&j, &synced.Copy), err
	})
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return errs[i]
	}
	if !k.ledger.HasLedger() {
		return nil
	}
	_, err := k.sendReports(ctx, reports)
	return err
}

// ReportAll sends every record in the region's store to the ledger, at the rate of a scan.
func (k *Keeper) ReportAll(ctx context.Context) error {
	if !k.Supported() || !k.ledger.HasLedger() {
		return nil
	}
	return k.sweep(ctx, k.pace.batch, func(c *quota.Copy) bool { return !c.Record.Empty() }, func(copies []quota.Copy) error {
		jobs := make([]job, len(copies))
		for i, c := range copies {
			jobs[i] = job{Usage: usageOf(c.Account, c.Record), version: c.Version}
			jobs[i].Readings = nil // the usage is not today's
		}
		_, err := k.sendReports(ctx, jobs)
		return err
	})
}

// sweep scans the store and passes the wanted records on in batches, one at a time. It stops at the first error.
func (k *Keeper) sweep(ctx context.Context, size func() int, wanted func(*quota.Copy) bool, send func([]quota.Copy) error) error {
	scanning, stop := context.WithCancel(ctx)
	defer stop()
	var mu sync.Mutex
	var batch []quota.Copy
	var failure error
	err := k.store.ScanRecords(scanning, func(c quota.Copy) {
		mu.Lock()
		defer mu.Unlock()
		if failure != nil || !wanted(&c) {
			return
		}
		batch = append(batch, c)
		if len(batch) >= size() {
			failure, batch = send(batch), nil
		}
		if failure != nil {
			stop()
		}
	})
	if failure != nil {
		return failure
	}
	if len(batch) > 0 {
		err = errors.Join(err, send(batch))
	}
	return err
}
