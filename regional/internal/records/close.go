package records

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/base/logs"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/records/known"
	"github.com/weirhq/weir/regional/internal/records/queue"
)

// Closed leaves what may be unreported to the neighbours and to the ledger's client.
// Call it when the node's work has ended.
//
//nolint:contextcheck,nolintlint // Close has no context; the finding would be at its callers
func (k *Keeper) Closed() {
	ctx := context.Background()
	k.Desk.Stop(ctx)
	k.work.Close() // waits for the work that this has started
	k.Holder.MoveToNeighbour(ctx)

	// A scan must find the charges that other nodes have left to unfinished jobs. If the store has failed since, those nodes put them back.
	since := k.Spreader.Unfinished()
	if !since.IsZero() && !k.Copies.Store.FailedWithin(min(known.RecentFor, time.Since(since))) {
		k.Known.Backlog.Drop(since)
	}

	usage := k.unreportedInStore(ctx)
	k.closed.Store(true)
	inMemory := k.Known.Held.TakeAll()
	for i := range inMemory {
		usage = append(usage, queue.UsageOf(inMemory[i].Account, inMemory[i].Record))
	}

	if !k.Copies.Ledger.Leave(ctx, usage) {
		k.logLost(inMemory)
	}
}

// unreportedInStore returns the usage that the store has, and the ledger may lack.
func (k *Keeper) unreportedInStore(ctx context.Context) []quota.Usage {
	usage := k.Spreader.UnsentReports()
	if len(usage) == 0 && !k.Copies.Ledger.Down() && k.Spreader.Oldest().IsZero() {
		return k.watcher.Unreported(ctx)
	}

	recent := k.Known.Recent
	for _, s := range recent.Snapshots(recent.All()) {
		usage = append(usage, queue.UsageOf(s.Account, s.Record()))
	}
	return usage
}

func (k *Keeper) logLost(inMemory []known.Snapshot) {
	for i := range inMemory {
		s := &inMemory[i]
		if units, lost := s.OnlyHere(); lost {
			k.metrics.Dropped.WithLabelValues("replay").Inc()
			logs.To(k.logger).Error("quota usage is lost: Redis, the other regions and the coordinators did not answer before this node stopped",
				"region", k.region, "meter", s.Account.Meter, "customer", s.Account.Customer, "period", s.Account.Period, "units", units)
		}
	}
}
