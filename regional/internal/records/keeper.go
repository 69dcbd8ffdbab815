// Package records keeps the usage records of calendar quotas consistent between the regions
// and the ledger. sync.go says why a quota cannot be overspent.
package records

import (
	"container/list"
	"context"
	"iter"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/batch"
	"github.com/weirhq/weir/internal/base/throttle"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/observe"
)

// Store holds this region's copies.
type Store interface {
	Take(ctx context.Context, groups ...[]quota.Entry) ([][]quota.Result, error)
	UpdateRecord(ctx context.Context, u quota.Update) (quota.Copy, error)
	ScanRecords(ctx context.Context, visit func(quota.Copy)) error
}

// Peers reaches the keepers of other regions.
type Peers interface {
	// SyncQuotas returns a result for each record.
	SyncQuotas(ctx context.Context, region string, usage []quota.Usage) []report.Result[quota.Record]
	DecideQuota(ctx context.Context, region string, r Request) (Decision, error)
	CorrectQuota(ctx context.Context, region string, c quota.Correction) (quota.Corrected, error)
	// AllSupportLives reports whether all nodes and coordinators have wire.FeatureLives. Routine usage and overdrafts need that.
	AllSupportLives() bool
}

// Ledger reaches the durable copies.
type Ledger interface {
	HoldingLedger
	// HasLedger reports whether ReportUsage may be called.
	HasLedger() bool
	ReportUsage(ctx context.Context, usage []quota.Usage) ([]quota.Record, error)
	// ScanCanWait reports whether the ledger knows that no node of the region has left usage to a scan.
	ScanCanWait() bool
	// Leave takes what a node that stops may not have reported, and reports whether that is now safe.
	Leave(ctx context.Context, usage []quota.Usage) bool
}

// HoldingLedger protects the usage that the store lacks.
type HoldingLedger interface {
	// KeepHeld saves batches of held usage until ctx ends, and NoteHeld tells it of a change. That does not block.
	KeepHeld(ctx context.Context, held iter.Seq[[]quota.Usage])
	NoteHeld()
	// NoteLoss says that usage since a time may be missing from every copy.
	NoteLoss(cause report.Cause, since time.Time)
}

// Config holds the dependencies of a Keeper.
type Config struct {
	Self *cluster.Self
	// Store is nil if the region's store keeps no records.
	Store Store
	// Reports is nil for a store that only has updates.
	Reports report.Store
	// Lives is nil for a store that tells none.
	Lives func(context.Context) report.Lives
	// Correct applies a held correction in a region.
	Correct func(ctx context.Context, region string, c quota.Correction) (quota.Corrected, error)
	// Tell has the region's other nodes call Postponed.Hear. Its result waits briefly for them.
	Tell    func(key string, units int64) (await func(context.Context))
	Peers   Peers
	Ledger  Ledger
	Work    *background.Group
	Metrics *observe.Metrics
}

// node is what every part knows of the process.
type node struct {
	self     *cluster.Self
	work     *background.Group
	metrics  *observe.Metrics
	warnings *throttle.Log
}

// base is the places where a record can be, and the work that waits for them.
type base struct {
	node

	store   *ownCopies
	regions *Regions
	ledger  *ledgerLink
	recent  *recent
	queues  *queues
	backlog *backlog
	bounds  bounds
}

// Supported reports whether the region's store keeps records.
func (b *base) Supported() bool { return b.store.backend != nil }

// HasOtherCopies reports whether a record that this region lacks can exist elsewhere.
func (b *base) HasOtherCopies() bool { return len(b.regions.All()) > 1 || b.ledger.HasLedger() }

// Keeper is one node's work on usage records. Each part calls only those above it, and reaches the others through the queues.
type Keeper struct {
	base

	reporter  *reporter
	Syncer    *Syncer
	Holder    *Holder
	Decider   *Decider
	Corrector *Corrector
	Postponed *Postponed
	watcher   *watcher
	Scanner   *Scanner

	scans sync.Once
	// closed says that the ledger's client has got all that was unreported.
	closed atomic.Bool
}

func newBase(c *Config) base {
	b := base{node: node{self: c.Self, work: c.Work, metrics: c.Metrics, warnings: &throttle.Log{}}, backlog: &backlog{}, bounds: fitBounds()}
	b.regions = &Regions{node: b.node, peers: c.Peers}
	b.regions.list.Store(&regionList{})
	b.ledger = &ledgerLink{node: b.node, Ledger: c.Ledger, reads: make(chan struct{}, maxLedgerReads)}
	b.ledger.pace.size.Store(firstReportSize)
	b.recent = &recent{region: c.Self.Region, bounds: b.bounds, backlog: b.backlog, wanted: c.Ledger.HasLedger, suspects: map[*seen]bool{}}
	b.queues = newQueues(c, b.bounds, b.backlog, b.ledger.pace.batch)
	b.store = &ownCopies{
		node: b.node, backend: c.Store, marks: c.Reports, recent: b.recent, ledger: b.ledger,
		updates: make(chan struct{}, maxRecordUpdates), bulkUpdates: make(chan struct{}, maxBulkUpdates),
		spreadUpdates: make(chan struct{}, maxSpreadUpdates),
	}
	if c.Reports == nil {
		b.store.marks = byUpdates{b.store}
	}
	return b
}

// New returns an idle keeper.
func New(c Config) *Keeper {
	b := newBase(&c)
	k := &Keeper{base: b, reporter: &reporter{b}}
	k.Syncer = &Syncer{base: b, reporter: k.reporter}
	k.Holder = &Holder{
		base: b, held: heldRecords{byKey: map[string]*heldRecord{}}, lastUsed: newLatest[int64](2 * b.bounds.held), writers: newLatest[writer](b.bounds.held),
		unapplied: &unapplied{size: b.bounds.held, here: map[string]int64{}, elsewhere: map[string]map[string]toldUnits{}},
	}
	k.Holder.questions = batch.New(c.Work, jobTick, k.Holder.askAll)
	k.Postponed = &Postponed{base: b, holder: k.Holder, apply: c.Correct, tell: c.Tell, byMarker: map[string]*list.Element{}}
	k.Decider = newDecider(b, k.Syncer, k.Holder)
	k.Corrector = &Corrector{base: b, syncer: k.Syncer, holder: k.Holder}
	k.watcher = &watcher{base: b, holder: k.Holder, lives: c.Lives, nudges: make(chan struct{}, 1)}
	k.Scanner = &Scanner{base: b, syncer: k.Syncer, reporter: k.reporter, holder: k.Holder, postponed: k.Postponed, watcher: k.watcher}
	b.recent.watch = k.watcher.start
	b.queues.replays.run = k.Holder.replay
	b.queues.firsts.run, b.queues.syncs.run = k.Syncer.syncFirsts, k.Syncer.sync
	b.queues.reports.run, b.queues.routine.run, b.queues.unbounded.run = k.reporter.reportUsage, k.reporter.reportRoutine, k.reporter.backUpOverdue
	return k
}

// Regions returns what the node knows of the regions.
func (k *Keeper) Regions() *Regions { return k.regions }

// Start has the store scanned and watched until the node's work ends.
//
//nolint:contextcheck,nolintlint // the finding would be at the callers
func (k *Keeper) Start() {
	if k.Supported() {
		k.scans.Do(func() {
			k.work.Go(func() { background.Every(k.work.Context(), scanPause, k.Scanner.scan) })
			if k.ledger.HasLedger() {
				k.work.Go(func() { k.ledger.KeepHeld(k.work.Context(), k.Holder.held.unreported) })
			}
			k.watcher.start()
		})
	}
}

// Lag returns the age of the oldest change that has not reached the regions that need it, and the ledger.
func (k *Keeper) Lag() (regions, ledger time.Duration) {
	q := k.queues
	unsynced := earliest(q.replays.oldest(), q.firsts.oldest(), q.syncs.oldest())
	q.syncs.each(func(j *job) { unsynced = earliest(unsynced, j.missedSince) })
	if !k.ledger.HasLedger() {
		return ageOf(earliest(unsynced, q.routine.oldest())), 0
	}
	return ageOf(unsynced), ageOf(earliest(q.routine.oldest(), q.reports.oldest()))
}

// Backlog returns how far the node is behind with its reports. It looks in the order in which usage moves.
func (k *Keeper) Backlog() report.Backlog {
	corrections := k.Postponed.oldest()
	inMemory := earliest(k.recent.unconfirmedSince(), k.Holder.held.oldestUnreported())
	queued := k.queues.oldest()
	if k.work.Context().Err() == nil { // queues that close give up jobs
		k.backlog.confirmScan(queued)
	}
	b := k.backlog.get()
	if !k.closed.Load() {
		b.Queued = earliest(corrections, inMemory, queued)
	}
	k.watcher.nudge()
	return b
}
