// Package records keeps the usage records of calendar quotas consistent between the regions
// and the ledger. sync.go says why a quota cannot be overspent.
package records

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/throttle"
	"github.com/weirhq/weir/internal/model/mark"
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
	SyncQuota(ctx context.Context, region string, u quota.Usage) (quota.Record, error)
	// SyncQuotas is SyncQuota for many records in one message. It returns a result for each, and needs SyncsInBulk.
	SyncQuotas(ctx context.Context, region string, usage []quota.Usage) []report.Result[quota.Record]
	SyncsInBulk() bool
	DecideQuota(ctx context.Context, region string, r Request) (Decision, error)
	CorrectQuota(ctx context.Context, region string, c quota.Correction) (quota.Corrected, error)
	// AllowRoutine reports whether all nodes and coordinators follow the rules of routine.go.
	AllowRoutine() bool
}

// Ledger reaches the durable copies.
type Ledger interface {
	// HasLedger reports whether ReportUsage may be called.
	HasLedger() bool
	ReportUsage(ctx context.Context, usage []quota.Usage) ([]quota.Record, error)
	// Leave takes what a node that stops may not have reported, and reports whether that is now safe.
	Leave(ctx context.Context, usage []quota.Usage) bool
}

// Config holds the dependencies of a Keeper.
type Config struct {
	Self *cluster.Self
	// Store is nil if the region's store keeps no records.
	Store Store
	// Reports is nil for a store that only has updates.
	Reports report.Store
	Peers   Peers
	Ledger  Ledger
	Work    *background.Group
	Metrics *observe.Metrics
}

// Keeper is one node's work on usage records. A change passes from replays to syncs to reports, or else takes
// the short way of routine.go. firsts are the syncs of new records.
type Keeper struct {
	self    *cluster.Self
	store   Store
	marks   report.Store
	peers   Peers
	ledger  Ledger
	work    *background.Group
	metrics *observe.Metrics

	updates, bulkUpdates              chan struct{}
	ledgerReads                       chan struct{}
	held                              heldRecords
	replays, firsts, syncs, reports   *jobQueue
	routine, unbounded                *jobQueue
	pace                              pace
	backlog                           backlog
	recent                            recent
	health                            sync.Map // *regionHealth by region
	regions                           atomic.Pointer[regionList]
	decisions, comparisons, handovers flights
	scans                             sync.Once
	// ledgerDown says that a report failed and none has succeeded since it began, and ledgerLate that the last read took too long for a check.
	ledgerDown, ledgerLate atomic.Bool
	ledgerReplies          atomic.Int64 // counts the reports that succeeded
	warnings               throttle.Log
}

// New returns an idle keeper.
func New(c Config) *Keeper {
	k := &Keeper{self: c.Self, store: c.Store, marks: c.Reports, peers: c.Peers, ledger: c.Ledger, work: c.Work, metrics: c.Metrics}
	if k.marks == nil {
		k.marks = byUpdates{k}
	}
	k.regions.Store(&regionList{})
	k.updates, k.bulkUpdates = make(chan struct{}, maxRecordUpdates), make(chan struct{}, maxBulkUpdates)
	k.ledgerReads = make(chan struct{}, maxLedgerReads)
	k.held.byKey = map[string]*heldRecord{}
	k.pace.size.Store(firstReportSize)
	dropped := func(queue string) func(*job) {
		counter := c.Metrics.Dropped.WithLabelValues(queue)
		return func(j *job) {
			counter.Inc()
			k.backlog.drop(j)
		}
	}
	k.replays = &jobQueue{
		work: c.Work, dropped: dropped("replay"), run: k.replay,
		delay: replayDelay, early: replayDelay / 4, batch: fixed(256), workers: 2, maxJobs: maxJobs, maxRetries: 2 * maxJobs,
	}
	k.syncs = &jobQueue{
		work: c.Work, dropped: dropped("sync"), run: k.sync,
		delay: syncDelay, early: reportEvery / 4, batch: fixed(syncBatch), workers: 4, maxJobs: maxJobs, maxRetries: maxJobs / 2,
	}
	k.firsts = &jobQueue{
		work: c.Work, dropped: dropped("sync"), run: k.syncFirsts,
		delay: firstDelay, early: firstDelay, batch: fixed(firstBatch), workers: 4, maxJobs: maxJobs,
	}
	k.reports = &jobQueue{
		work: c.Work, dropped: dropped("report"), run: k.reportUsage,
		delay: reportDelay, early: reportEvery, batch: k.pace.batch, workers: 2, maxJobs: maxJobs, maxRetries: maxJobs / 2,
	}
	k.routine = &jobQueue{
		work: c.Work, dropped: dropped("routine"), run: k.reportRoutine,
		delay: syncDelay, early: reportEvery, batch: k.pace.batch, workers: 2, maxJobs: report.MaxQueued,
	}
	k.unbounded = &jobQueue{
		work: c.Work, dropped: func(*job) {}, run: k.backUpOverdue, // the ledger still gets them
		delay: maxUnboundedWait, early: reportEvery, batch: fixed(syncBatch), workers: 1, maxJobs: maxJobs,
	}
	for _, q := range []*jobQueue{k.syncs, k.firsts, k.reports, k.routine} {
		q.phase = time.Duration(xxhash.Sum64String(c.Self.Node) % uint64(reportEvery))
	}
	return k
}

// Supported reports whether the region's store keeps records.
func (k *Keeper) Supported() bool { return k.store != nil }

// Lag returns the age of the oldest change that has not reached the regions that need it, and the ledger.
func (k *Keeper) Lag() (regions, ledger time.Duration) {
	regions = max(k.firsts.lag(), k.syncs.lag(), k.replays.lag())
	if !k.ledger.HasLedger() {
		return max(regions, k.routine.lag()), 0
	}
	return regions, max(k.reports.lag(), k.routine.lag())
}

// Check is what a record has to learn of a check, beside its charge.
type Check struct {
	Account quota.Account
	Terms   quota.Terms
	// Admitted is about the whole check. Charged says that it also had a cost.
	Admitted, Charged bool
	// DeniedCost is the cost that did not fit, or 0. It will not fit while less than DeniedBelow is left.
	DeniedCost, DeniedBelow int64
	// Left is the balance in the store; 0 if another copy decided.
	Left int64
	// Urgent has the record synced with the next batch.
	Urgent bool
	// Created says that the region had no record, and NewTerms that it had other plans before.
	Created, NewTerms bool
	// Marks and Own are those of the store's answer, if that decided.
	Marks mark.Charge
	Own   quota.Counts
	// Alone says that the policy decides without waiting for other regions, which must therefore know all usage.
	Alone bool
}

// Checked queues the sync and the report of a record.
func (k *Keeper) Checked(c *Check) {
	if !k.HasOtherCopies() { // if that changes, a scan finds the record
		return
	}
	k.sawCheck(c)
	if c.Marks.Routine && !c.Urgent && !c.Alone && c.DeniedCost == 0 && k.peers.AllowRoutine() {
		// A sync that waits for a silent region leaves the marks behind, and is not repeated.
		if c.Charged && (!c.Marks.Queued || k.Partitioned()) {
			k.queueRoutine(c.Account, c.Left, time.Now())
		}
		return
	}
	j := jobFor(c.Account, c.Urgent)
	j.Denied, j.DeniedCost, j.deniedBelow, j.deniedLeft = c.DeniedCost > 0, c.DeniedCost, c.DeniedBelow, c.Left
	j.newTerms = c.NewTerms
	if j.Record.Terms = c.Terms; c.Admitted {
		j.Record.Included = new(c.Terms.Included())
	}
	if c.Created && !c.Urgent {
		k.firsts.add(j)
	} else {
		k.syncs.add(j)
	}
}
