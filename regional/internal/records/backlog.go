package records

import (
	"sync"
	"time"

	"github.com/weirhq/weir/internal/model/report"
)

// backlog is what the queues do not show of a node's report.Backlog.
type backlog struct {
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

// drop notes that usage since a time is known to the store alone.
func (b *backlog) drop(since time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if now.Sub(b.dropped.Until) > dropsApart {
		b.dropped.From = now
	}
	b.dropped = report.Span{From: earliest(b.dropped.From, since), Until: now}
}

// wentBack notes that a writer's counts have gone back in the store. Where lives have no names, that writer
// has gone on, and new usage may have vanished below its old counts. The ledger takes such a drop for a gap.
func (b *backlog) wentBack(since time.Time) {
	if len(b.get().Lives) == 0 {
		b.drop(since)
	}
}

// polled notes a poll that every shard has answered.
func (b *backlog) polled(began time.Time, lives report.Lives) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.polledAt, b.lives = began, nil
	if lives.Unnamed == 0 {
		b.lives = lives.Names
	}
}

func (b *backlog) scanEnded(began time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lastScan = report.Span{From: began, Until: time.Now()}
}

// confirmScan takes the last scan for reported if the queues hold only later usage.
func (b *backlog) confirmScan(queued time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	// The ledger must hear of a new life no later than of a scan that found nothing because of it.
	if end := b.lastScan.Until; (queued.IsZero() || queued.After(end)) && !b.polledAt.Before(end) {
		b.reportedScan = b.lastScan.From
	}
}

func (b *backlog) get() report.Backlog {
	b.mu.Lock()
	defer b.mu.Unlock()
	return report.Backlog{Dropped: b.dropped, Scanned: b.reportedScan, Lives: b.lives}
}
