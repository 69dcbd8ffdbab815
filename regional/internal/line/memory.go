package line

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/regional/internal/cluster"
)

const (
	// maxLines bounds the lines that a node remembers.
	maxLines = 100_000
	// The lines are reviewed after reviewPause, plus pausePerLine for each to bound the CPU time.
	reviewPause  = 50 * time.Millisecond
	pausePerLine = 50 * time.Microsecond
	// clockSlack allows for the clocks of a node and a store running at slightly different speeds.
	clockSlack = 10 * time.Millisecond
)

// Memory remembers the buckets in which a turn from this node is still to come.
type Memory struct {
	Work *background.Group
	// Locate returns the buckets of a policy that a check with these attributes would charge now.
	Locate func(policy string, attributes map[string]string) []*cluster.Placed
	// Lower brings a stored bucket down to a level.
	Lower func(ctx context.Context, bucket *cluster.Placed, level float64) error

	mu        sync.Mutex
	lines     map[string]knownLine // by Redis key
	reviewing bool
}

// Turn is the place of an admitted check in the line of one bucket.
type Turn struct {
	Bucket *cluster.Placed
	// Attributes of the check, which find the bucket again after the policies have changed.
	Attributes map[string]string
	// At is when the caller may proceed.
	At time.Time
	// PaidAt is when the bucket's level passes 0. It is in the past for a bucket without debt.
	PaidAt time.Time
	// Stored is false if the failure mode gave the turn, so that the store lacks the debt.
	Stored bool
}

// knownLine sums up this node's turns in one bucket.
type knownLine struct {
	policy     string
	attributes map[string]string
	lastTurn   time.Time
	paidAt     time.Time
	// stored says that the bucket at place has the debt that ends at paidAt.
	stored bool
	place  place
}

// place is where a bucket is kept, and how fast it refills. If either changes, the stored debt no
// longer ends at the same time.
type place struct {
	region, key  string
	hasFixedHome bool
	refill       float64
}

func placeOf(b *cluster.Placed) place { return place{b.Region, b.Key, b.HasFixedHome, b.Refill} }

// PaidAt returns when the debt of a line ends, or the zero time for an unknown line.
func (m *Memory) PaidAt(key string) time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lines[key].paidAt
}

// Verify reports whether a stored bucket, whose debt ends after untilPaid, still has the debt that
// PaidAt returned before the store was called. If not, the next review restores the debt.
func (m *Memory) Verify(key string, paidAt time.Time, untilPaid time.Duration) bool {
	if max(0, untilPaid)+clockSlack >= time.Until(paidAt) {
		return true
	}

	m.update(key, func(known *knownLine) { known.stored = false })
	return false
}

// Remember keeps a turn until it has come.
func (m *Memory) Remember(t Turn) {
	m.mu.Lock()
	defer m.mu.Unlock()

	known, found := m.lines[t.Bucket.Key]
	if !found && len(m.lines) >= maxLines {
		return
	}

	if t.PaidAt.After(known.paidAt) {
		known.policy = t.Bucket.Policy.ID
		known.attributes = maps.Clone(t.Attributes)
		known.paidAt = t.PaidAt
		known.stored = t.Stored
		known.place = placeOf(t.Bucket)
	}
	if t.At.After(known.lastTurn) {
		known.lastTurn = t.At
	}

	if m.lines == nil {
		m.lines = map[string]knownLine{}
	}
	m.lines[t.Bucket.Key] = known

	if !m.reviewing {
		m.reviewing = true
		m.Work.After(reviewPause, m.review)
	}
}

// review restores the debts that their buckets lack, and runs again while any turn is to come.
func (m *Memory) review() {
	m.mu.Lock()
	maps.DeleteFunc(m.lines, func(_ string, known knownLine) bool { return time.Now().After(known.lastTurn) })
	lines := maps.Clone(m.lines)
	m.mu.Unlock()

	var restores []func()
	for key, known := range lines {
		for _, bucket := range m.Locate(known.policy, known.attributes) {
			if !known.stored || known.place != placeOf(bucket) {
				restores = append(restores, func() { m.restore(key, known.paidAt, bucket) })
			}
		}
	}
	background.Parallel(restores, func(_ int, restore func()) { restore() })

	m.mu.Lock()
	defer m.mu.Unlock()
	m.reviewing = len(m.lines) > 0 && m.Work.Context().Err() == nil
	if m.reviewing {
		m.Work.After(reviewPause+time.Duration(len(m.lines))*pausePerLine, m.review)
	}
}

func (m *Memory) restore(key string, paidAt time.Time, bucket *cluster.Placed) {
	if m.Lower(context.Background(), bucket, time.Since(paidAt).Seconds()*bucket.Refill) != nil {
		return // the next review tries again
	}

	m.update(key, func(known *knownLine) {
		if known.paidAt.Equal(paidAt) {
			known.stored = true
			known.place = placeOf(bucket)
		}
	})
}

// update changes a line that is still known.
func (m *Memory) update(key string, change func(*knownLine)) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if known, ok := m.lines[key]; ok {
		change(&known)
		m.lines[key] = known
	}
}
