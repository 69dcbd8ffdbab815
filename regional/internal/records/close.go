package records

import (
	"context"
	"log/slog"
	"slices"

	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
)

// Closed leaves the usage that may be unreported to the ledger's client. Call it when the node's work has ended.
//
//nolint:contextcheck,nolintlint // Close has no context; the finding would be at its callers
func (k *Keeper) Closed() {
	ctx := context.Background()
	var usage []quota.Usage
	for _, j := range slices.Concat(k.queues.reports.pending(), k.queues.reports.abandonedJobs()) {
		usage = append(usage, j.Usage)
	}
	if behind := len(usage) > 0 || k.ledger.down.Load() || !k.queues.oldest().IsZero(); behind {
		for _, s := range k.recent.snapshots(k.recent.all()) {
			usage = append(usage, usageOf(s.account, s.record()))
		}
	} else {
		usage = k.watcher.unreported(ctx)
	}
	for _, j := range slices.Concat(k.queues.replays.pending(), k.queues.replays.abandonedJobs()) {
		if j.returns > 0 { // only the store can apply those
			k.ledger.NoteLoss(report.NodeLost, j.created)
		}
	}
	k.closed.Store(true)
	k.Postponed.closed()
	held := slices.DeleteFunc(k.Holder.held.takeAll(), func(h *heldRecord) bool { return h.changes == 0 || h.record.Empty() })
	for _, h := range held {
		usage = append(usage, usageOf(h.account, h.record))
	}
	if k.ledger.Leave(ctx, usage) {
		return
	}
	for _, h := range held {
		if own := h.own; own != h.handed {
			k.queues.replays.dropped(&job{})
			slog.Error("quota usage is lost: Redis, the other regions and the coordinators did not answer before this node stopped",
				"region", k.self.Region, "meter", h.account.Meter, "customer", h.account.Customer, "period", h.account.Period,
				"units", own.Spent-own.Returned-h.handed.Spent+h.handed.Returned)
		}
	}
}
