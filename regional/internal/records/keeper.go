// Package records keeps the usage records of calendar quotas consistent between the regions
// and the ledger. sync.go says why a quota cannot be overspent.
package records

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/background"
	"github.com/weirhq/weir/internal/throttle"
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
	DecideQuota(ctx context.Context, region string, r Request) (Decision, error)
}

// Ledger reaches the durable copies.
type Ledger interface {
	// HasLedger reports whether ReportUsage may be called.
	HasLedger() bool
	ReportUsage(ctx context.Context, usage []quota.Usage) ([]quota.Record, error)
}

// Config holds the dependencies of a Keeper.
type Config struct {
	Self *cluster.Self
	// Store is nil if the region's store keeps no records.
	Store   Store
	Peers   Peers
	Ledger  Ledger
	Work    *background.Group
	Metrics *observe.Metrics
}

// Keeper is one node's work on usage records. A change passes from replays to syncs to reports.
type Keeper struct {
	self    *cluster.Self
	store   Store
	peers   Peers
	ledger  Ledger
	work    *background.Group
	metrics *observe.Metrics

	updates                 chan struct{}
	replays, syncs, reports *jobQueue
	health                  sync.Map // *regionHealth by region
	regions                 atomic.Pointer[regionList]
	gathering               sync.Map // *sharedSync by record key
	scans                   sync.Once
	ledgerDown              atomic.Bool
	warnings                throttle.Log
}

// New returns an idle keeper.
func New(c Config) *Keeper {
	k := &Keeper{self: c.Self, store: c.Store, peers: c.Peers, ledger: c.Ledger, work: c.Work, metrics: c.Metrics}
	k.regions.Store(&regionList{})
	k.updates = make(chan struct{}, maxRecordUpdates)
	dropped := c.Metrics.Dropped.WithLabelValues
	k.replays = &jobQueue{work: c.Work, dropped: dropped("replay"), delay: replayDelay, batch: maxRecordUpdates, workers: 1, maxRetries: 2 * maxJobs, run: k.replay}
	k.syncs = &jobQueue{work: c.Work, dropped: dropped("sync"), delay: syncDelay, batch: 64, workers: 4, maxRetries: maxJobs / 2, run: k.sync}
	k.reports = &jobQueue{work: c.Work, dropped: dropped("report"), delay: reportDelay, batch: 500, workers: 2, maxRetries: maxJobs / 2, run: k.reportUsage}
	return k
}

// Supported reports whether the region's store keeps records.
func (k *Keeper) Supported() bool { return k.store != nil }

// Lag returns the age of the oldest change that has not reached all regions, and the ledger.
func (k *Keeper) Lag() (regions, ledger time.Duration) {
	return max(k.syncs.lag(), k.replays.lag()), k.reports.lag()
}

// Changed queues the sync of a record. An urgent one joins the next batch.
func (k *Keeper) Changed(account quota.Account, urgent bool) {
	k.syncs.add(job{Usage: quota.Usage{Account: account}, urgent: urgent})
}

// Denied is Changed for a check that did not fit.
func (k *Keeper) Denied(account quota.Account, cost int64, urgent bool) {
	k.syncs.add(job{Usage: quota.Usage{Account: account, Denied: true}, deniedCost: cost, urgent: urgent})
}

// ChargeLater charges units when the store is back.
func (k *Keeper) ChargeLater(account quota.Account, units int64) {
	k.replays.add(job{Usage: quota.Usage{Account: account}, units: units})
}
