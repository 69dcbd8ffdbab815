package recovery

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/throttle"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/records/copies"
	"github.com/weirhq/weir/regional/internal/records/known"
	"github.com/weirhq/weir/regional/internal/records/queue"
	"github.com/weirhq/weir/regional/internal/records/spread"
)

const (
	// scanPause separates scans, so that nodes still remember what one finds.
	scanPause = known.RecentFor
	// scanRest is the pause between scans that are only a precaution, as a multiple of their duration.
	scanRest = 50
	// Such a scan takes some of that pause as it goes: slowScanPause after every slowScanRecords.
	// At full speed, it competes with checks for a tenth of a core.
	slowScanRecords = 100
	slowScanPause   = 200 * time.Millisecond
	// largeFrom is the number of writers at which a record's scripts hold Redis up for milliseconds.
	largeFrom = 500
	maxLarge  = 5
)

// Scanner works through all records in the region's store.
type Scanner struct {
	self     *cluster.Self
	work     *background.Group
	backlog  *known.Backlog
	copies   *copies.All
	spreader *spread.Spreader
	watcher  *Watcher

	// restsUntil is when a scan is due although nothing is known to wait for one.
	restsUntil time.Time
	large      atomic.Pointer[[]report.LargeRecord]
	warnings   throttle.Log
}

// LargeRecords returns some of those that this node's last scan has met.
func (sc *Scanner) LargeRecords() []report.LargeRecord {
	if large := sc.large.Load(); large != nil {
		return *large
	}
	return nil
}

// Run has one node of the region look for records whose jobs were lost, until the node's work ends.
func (sc *Scanner) Run() { background.Every(sc.work.Context(), scanPause, sc.scanIfDue) }

func (sc *Scanner) scanIfDue() {
	if !sc.copies.HasOthers() || cluster.Pick(append(sc.self.Neighbours(), sc.self.Node), "scan") != sc.self.Node {
		sc.large.Store(nil)
		return
	}
	precaution := sc.copies.Ledger.ScanCanWait()
	if precaution && time.Now().Before(sc.restsUntil) {
		return
	}

	timing := report.AtOnce
	if precaution {
		timing = report.Spread
	}

	ctx := sc.work.Context()
	began := time.Now()
	pace := &scanPace{canWait: sc.copies.Ledger.ScanCanWait}
	switch kept, err := sc.scan(ctx, timing, pace); {
	case err != nil && ctx.Err() == nil:
		message := "cannot scan Redis for unreported usage; the scan will be repeated"
		if strings.Contains(err.Error(), "NOPERM") {
			message = "cannot scan Redis for unreported usage; the Redis user needs SCAN and HGETALL"
		}
		sc.warnings.WarnTo(ctx, sc.self.Logger, message, "region", sc.self.Region, "error", err)
	case err == nil && kept:
		sc.backlog.ConfirmScan(sc.spreader.Oldest()) // the one before this
		sc.backlog.ScanEnded(began)
		sc.watcher.Nudge()
		working := time.Since(began) - pace.paused
		sc.restsUntil = time.Now().Add(scanRest*working - pace.paused)
	}
}

// scanPace slows a scan down for as long as no usage is known to wait for it.
type scanPace struct {
	canWait func() bool
	records int
	paused  time.Duration
}

func (p *scanPace) afterRecord(ctx context.Context) {
	p.records++
	if p.records%slowScanRecords == 0 && p.canWait() && background.Sleep(ctx, slowScanPause) {
		p.paused += slowScanPause
	}
}

// scan reports whether the node had room for all that it found.
func (sc *Scanner) scan(ctx context.Context, timing report.Timing, pace *scanPace) (kept bool, err error) {
	var large []report.LargeRecord
	defer sc.large.Store(&large)

	wanted := func(c *quota.Copy) bool {
		pace.afterRecord(ctx)
		if n := len(c.Record.Writers); n >= largeFrom && len(large) < maxLarge {
			large = append(large, report.LargeRecord{Account: c.Account, Writers: n})
		}

		switch sc.spreader.StateOf(c) {
		case spread.Spread: // the empty lifetime records of older versions expire after a sync
			return c.Record.Empty() && c.Account.End.IsZero()
		case spread.Routine:
			return !sc.spreader.ReadAgainLater(c)
		}
		return true
	}

	kept = true
	err = sc.sweep(ctx, timing, sc.copies.Ledger.ReportSize, wanted, func(ctx context.Context, found []quota.Copy) error {
		kept = sc.spreader.TakeOver(ctx, timing, found) && kept
		return nil
	})
	return kept, err
}

// Flush sends the usage in the region's store to the live regions and the ledger.
func (sc *Scanner) Flush(ctx context.Context) error {
	wanted := func(c *quota.Copy) bool {
		return sc.spreader.StateOf(c) != spread.Spread || spread.MayBeRoutine(&c.Record)
	}
	return sc.sweep(ctx, report.AtOnce, queue.Fixed(spread.SyncBatch), wanted, sc.spreader.Flush)
}

// ReportAll sends every record in the region's store to the ledger, at the rate of a scan.
func (sc *Scanner) ReportAll(ctx context.Context) error {
	if !sc.copies.Ledger.Exists() {
		return nil
	}
	return sc.sweep(ctx, report.AtOnce, sc.copies.Ledger.ReportSize, func(c *quota.Copy) bool { return !c.Record.Empty() }, sc.spreader.ReportAgain)
}

// sweep scans the store and passes the wanted records on in batches, one at a time. It stops at the first error.
func (sc *Scanner) sweep(ctx context.Context, timing report.Timing, size func() int, wanted func(*quota.Copy) bool, send func(context.Context, []quota.Copy) error) error {
	scanning, stop := context.WithCancel(ctx)
	defer stop()

	var mu sync.Mutex
	var found []quota.Copy
	var failure error
	err := sc.copies.Store.Scan(scanning, timing, func(c quota.Copy) {
		mu.Lock()
		defer mu.Unlock()
		if failure != nil || !wanted(&c) {
			return
		}

		found = append(found, c)
		if len(found) >= size() {
			failure = send(ctx, found)
			found = nil
		}
		if failure != nil {
			stop()
		}
	})

	if failure != nil {
		return failure
	}
	if len(found) > 0 {
		err = errors.Join(err, send(ctx, found))
	}
	return err
}
