package usage

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/base/hidden"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
)

// The ledger sets the pace of reports, so under overload the regions fall behind. Each node says how far.

const (
	// shortestGrace is the least time for which a record stays in Redis after its period: that of an hour.
	shortestGrace = time.Hour
	// backlogLife is how long the backlog of a node that has stopped is kept.
	backlogLife = 48 * time.Hour
)

// backlogField offers a Ledger's backlogs to the coordinator's service.
type backlogField = hidden.Field[report.BacklogLedger]

type backlogs struct {
	ledger *Ledger
	store  report.BacklogStore
	// live is nil without gossip.
	live func() []report.LiveNode
	// issued holds the last checkpoint that this process gave to each region.
	issued sync.Map
	advice atomic.Pointer[scanAdvice]
	// reviewing admits one review at a time, and guards untold.
	reviewing chan struct{}
	untold    untold
}

// UseNodes implements report.BacklogLedger.
func (b *backlogs) UseNodes(live func() []report.LiveNode) { b.live = live }

// NoteBacklog stores a node's backlog, and remembers a delay that is long enough for a period to leave Redis.
func (b *backlogs) NoteBacklog(ctx context.Context, node report.NodeBacklog) error {
	if node.Region == "" || node.Node == "" || !plainText(node.Region) || !plainText(node.Node) || !plainText(node.Run) {
		return fmt.Errorf("%w: backlog: needs a region and a node, each one line of 1 to %d bytes", quota.ErrInvalid, maxText)
	}
	if slices.ContainsFunc(node.Lives, func(life string) bool { return !plainText(life) }) {
		return fmt.Errorf("%w: backlog: each life must be one line of at most %d bytes", quota.ErrInvalid, maxText)
	}
	if err := b.saveNext(ctx, &node); err != nil || node.Dropped.From.IsZero() || node.Heard.Sub(node.Dropped.From) < shortestGrace {
		return err
	}
	all, err := b.store.Backlogs(ctx)
	if err != nil {
		return err
	}
	if from, waits := runsByRegion(all)[node.Region].awaitsScan(&node); waits && node.Heard.Sub(from) >= shortestGrace {
		// Every report of the same delay then has the same start.
		return b.store.SaveDelay(ctx, report.Delay{Region: node.Region, Span: report.Span{From: from.Truncate(time.Minute), Until: node.Heard}})
	}
	return nil
}

// saveNext stores a run's next backlog. Usage that the run has vouched for stays reported, even if it queues the record again.
func (b *backlogs) saveNext(ctx context.Context, next *report.NodeBacklog) error {
	if !next.WatchesRedis() {
		return b.store.SaveBacklog(ctx, *next)
	}
	last, err := b.store.Backlog(ctx, next.Region, next.Node, next.Run)
	if err != nil {
		return err
	}
	if next.Stopped { // nothing follows it, so it must not pass for a late one
		next.Heard = later(next.Heard, last.Heard)
	}
	if !next.Queued.IsZero() {
		next.Queued = later(next.Queued, last.Vouched())
	}
	next.DropsSettled = later(last.DropsSettled, runs{}.reportedUntil(&last))
	returned := last.Settled && !next.Heard.Before(last.Heard)
	if err := b.store.SaveBacklog(ctx, *next); err != nil || !returned {
		return err
	}
	return b.retractLosses(ctx, next)
}

func (l *Ledger) pruneBacklogs(ctx context.Context, now time.Time) error {
	return l.store.backlogs.PruneBacklogs(ctx, now.Add(-backlogLife))
}
