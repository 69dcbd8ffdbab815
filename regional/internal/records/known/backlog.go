package known

import (
	"sync"
	"time"

	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/regional/internal/records/queue"
)

// Backlog is what the queues do not show of a node's report.Backlog.
type Backlog struct {
	mu      sync.Mutex
	dropped report.Span
	// lastScan found records that may still be queued. reportedScan is the start of the last one whose records are not.
	lastScan     report.Span
	reportedScan time.Time
	lives        []string
	polledAt     time.Time
}

// dropsApart is the pause after which dropped jobs start a new span. A scan has long found the earlier ones.
const dropsApart = 24 * time.Hour

// Drop notes that usage since a time is known to the store alone.
func (b *Backlog) Drop(since time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if now.Sub(b.dropped.Until) > dropsApart {
		b.dropped.From = now
	}
	b.dropped = report.Span{From: queue.Earliest(b.dropped.From, since), Until: now}
}

// WentBack notes that a writer's counts have gone back in the store. Where lives have no names, that writer
// has gone on, and new usage may have vanished below its old counts. The ledger takes such a drop for a gap.
func (b *Backlog) WentBack(since time.Time) {
	if len(b.Get().Lives) == 0 {
		b.Drop(since)
	}
}

// Polled notes a poll that every shard has answered.
func (b *Backlog) Polled(began time.Time, lives report.Lives) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.polledAt = began
	b.lives = nil
	if lives.Unnamed == 0 {
		b.lives = lives.Names
	}
}

// ScanEnded notes a scan whose findings are all queued or reported.
func (b *Backlog) ScanEnded(began time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lastScan = report.Span{From: began, Until: time.Now()}
}

// ConfirmScan takes the last scan for reported if the queues hold only later usage.
func (b *Backlog) ConfirmScan(queued time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	// The ledger must hear of a new life no later than of a scan that found nothing because of it.
	if end := b.lastScan.Until; (queued.IsZero() || queued.After(end)) && !b.polledAt.Before(end) {
		b.reportedScan = b.lastScan.From
	}
}

// Get returns the backlog without the age of the queues.
func (b *Backlog) Get() report.Backlog {
	b.mu.Lock()
	defer b.mu.Unlock()
	return report.Backlog{Dropped: b.dropped, Scanned: b.reportedScan, Lives: b.lives}
}
