package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// scanPause separates scans for records that a crashed node left behind.
const scanPause = 30 * time.Second

// scanRest is the pause between scans that are only a precaution, as a multiple of their duration.
const scanRest = 50

// Scanner works through all records in the region's store.
type Scanner struct {
	base

	syncer    *Syncer
	reporter  *reporter
	holder    *Holder
	postponed *Postponed
	watcher   *watcher
	// restsUntil is when a scan is due although nothing is known to wait for one.
	restsUntil time.Time
	large      atomic.Pointer[[]report.LargeRecord]
}

const (
	// largeFrom is the number of writers at which a record's scripts hold Redis up for milliseconds.
	largeFrom = 500
	maxLarge  = 5
)

// LargeRecords returns some of those that this node's last scan has met.
func (sc *Scanner) LargeRecords() []report.LargeRecord {
	if large := sc.large.Load(); large != nil {
		return *large
	}
	return nil
}

// scan has one node of the region look for records whose jobs were lost in a crash or dropped.
func (sc *Scanner) scan() {
	if !sc.HasOtherCopies() || cluster.Pick(append(sc.self.Neighbours(), sc.self.Node), "scan") != sc.self.Node {
		sc.large.Store(nil)
		return
	}
	precaution := sc.ledger.ScanCanWait()
	if precaution && time.Now().Before(sc.restsUntil) {
		return
	}
	ctx, began, kept := report.WithSpread(sc.work.Context(), precaution), time.Now(), true
	var large []report.LargeRecord
	defer sc.large.Store(&large)
	wanted := func(c *quota.Copy) bool {
		if n := len(c.Record.Writers); n >= largeFrom && len(large) < maxLarge {
			large = append(large, report.LargeRecord{Account: c.Account, Writers: n})
		}
		if sc.reporter.isBehind(c) {
			return !sc.readAgainLater(c)
		}
		return c.Record.Empty() && c.Account.End.IsZero() // the empty lifetime records of older versions expire after a sync
	}
	err := sc.sweep(ctx, sc.ledger.pace.batch, wanted, func(copies []quota.Copy) error {
		kept = sc.requeue(ctx, copies) && kept
		return nil
	})
	if err != nil && ctx.Err() == nil {
		message := "cannot scan Redis for unreported usage; the scan will be repeated"
		if strings.Contains(err.Error(), "NOPERM") {
			message = "cannot scan Redis for unreported usage; the Redis user needs SCAN and HGETALL"
		}
		sc.warnings.Warn(ctx, message, "region", sc.self.Region, "error", err)
	} else if err == nil && kept {
		sc.backlog.confirmScan(sc.queues.oldest()) // the one before this
		sc.backlog.scanEnded(began)
		sc.watcher.nudge()
		sc.restsUntil = time.Now().Add(scanRest * time.Since(began))
	}
}

// readAgainLater queues routine usage that is so recent that a node's job for it may not be due yet, and reports whether it did.
// The scan would otherwise report it a second time.
func (sc *Scanner) readAgainLater(c *quota.Copy) bool {
	return time.Since(c.Record.Terms.At) < syncDelay+reportEvery && sc.reporter.needsNoSync(c) && sc.queues.routine.add(jobFor(c.Account, false))
}

// requeue takes over the records that a scan found, and reports whether it had room for all. Routine usage
// is delivered at once, so that the ledger sets the pace of the scan.
func (sc *Scanner) requeue(ctx context.Context, copies []quota.Copy) (kept bool) {
	var routine []job
	kept = true
	for i := range copies {
		if c := &copies[i]; sc.reporter.needsNoSync(c) {
			routine = append(routine, routineJob(c, c.Record.Terms.At))
		} else {
			kept = sc.queues.syncs.retry(jobFor(c.Account, false)) && kept
		}
	}
	return sc.reporter.deliver(ctx, routine) && kept
}

// Flush sends the usage that this node and its region's store hold to the live regions and the ledger.
func (sc *Scanner) Flush(ctx context.Context) error {
	if !sc.Supported() {
		return nil
	}
	if n := sc.holder.held.count(); n > 0 {
		return fmt.Errorf("%d usage records wait in memory for Redis to answer", n)
	}
	if n := sc.postponed.Count(); n > 0 {
		return fmt.Errorf("%d corrections wait in memory for Redis or another region to answer", n)
	}
	// Queued jobs hold terms and denials that the store lacks. They stay queued, which does no harm.
	for batch := range slices.Chunk(slices.Concat(sc.queues.firsts.pending(), sc.queues.syncs.pending(), sc.queues.reports.pending()), syncBatch) {
		if err := sc.flush(ctx, batch); err != nil {
			return err
		}
	}
	wanted := func(c *quota.Copy) bool { return sc.reporter.isBehind(c) || mayBeRoutine(&c.Record) }
	return sc.sweep(ctx, sc.queues.syncs.batch, wanted, func(copies []quota.Copy) error {
		jobs := make([]job, len(copies))
		for i, c := range copies {
			jobs[i] = jobFor(c.Account, false)
		}
		return sc.flush(ctx, jobs)
	})
}

func (sc *Scanner) flush(ctx context.Context, jobs []job) error {
	reports := make([]job, len(jobs))
	for i, result := range sc.syncer.syncCopies(ctx, jobs, sc.syncer.copiesToSend(ctx, jobs), syncTimeout) {
		if result.Err != nil {
			return result.Err
		}
		synced := &result.Value
		if at := slices.IndexFunc(synced.missing, func(r string) bool { return slices.Contains(sc.self.Regions(), r) }); at >= 0 {
			return fmt.Errorf("no answer from region %s", synced.missing[at])
		}
		reports[i] = reportOf(&jobs[i], &synced.Copy)
	}
	if !sc.ledger.HasLedger() {
		return nil
	}
	_, err := sc.reporter.sendReports(ctx, reports)
	return err
}

// ReportAll sends every record in the region's store to the ledger, at the rate of a scan.
func (sc *Scanner) ReportAll(ctx context.Context) error {
	if !sc.Supported() || !sc.ledger.HasLedger() {
		return nil
	}
	return sc.sweep(ctx, sc.ledger.pace.batch, func(c *quota.Copy) bool { return !c.Record.Empty() }, func(copies []quota.Copy) error {
		jobs := make([]job, len(copies))
		for i, c := range copies {
			jobs[i] = job{Usage: usageOf(c.Account, c.Record), version: c.Version}
			jobs[i].Readings = nil // the usage is not today's
		}
		_, err := sc.reporter.sendReports(ctx, jobs)
		return err
	})
}

// sweep scans the store and passes the wanted records on in batches, one at a time. It stops at the first error.
func (sc *Scanner) sweep(ctx context.Context, size func() int, wanted func(*quota.Copy) bool, send func([]quota.Copy) error) error {
	scanning, stop := context.WithCancel(ctx)
	defer stop()
	var mu sync.Mutex
	var batch []quota.Copy
	var failure error
	err := sc.store.backend.ScanRecords(scanning, func(c quota.Copy) {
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
