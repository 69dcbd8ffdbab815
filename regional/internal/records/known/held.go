package known

import (
	"cmp"
	"crypto/rand"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/records/queue"
)

const (
	// An eviction takes the least used of evictionSample candidates, and looks at evictionScan records at most.
	evictionSample = 16
	evictionScan   = 256
	// maxOwnWriters keeps a record from growing with each eviction.
	maxOwnWriters = 3
	// savedBatch is the number of held records that are copied at a time.
	savedBatch = 500
)

// Held is the records that the node writes while the store is down.
type Held struct {
	// prefix begins the names of this process's writers.
	prefix string
	notes  *notes
	sums   *Sums
	max    atomic.Int64
	count  atomic.Int64

	// mu also guards each HeldRecord.
	mu    sync.Mutex
	byKey map[string]*HeldRecord
	// opened and unreported have the times of those names in the records.
	opened     queue.Ages
	unreported queue.Ages
}

func newHeld(region string, most int, notes *notes, sums *Sums) *Held {
	t := &Held{prefix: region + "@" + rand.Text()[:6], notes: notes, sums: sums, byKey: map[string]*HeldRecord{}}
	t.SetMax(most)
	return t
}

// Max is the most records that the node holds, and the most corrections.
func (t *Held) Max() int { return int(t.max.Load()) }

// SetMax changes Max.
func (t *Held) SetMax(n int) { t.max.Store(int64(n)) }

// Count returns the number of records. It takes no lock.
func (t *Held) Count() int { return int(t.count.Load()) }

// Find returns a record or nil. The record can leave the table at any time, so it must get no usage.
func (t *Held) Find(key string) *HeldRecord {
	if t.Count() == 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byKey[key]
}

// Open returns a record that stays in the table until its Close, or nil if there is no room.
func (t *Held) Open(account quota.Account) *HeldRecord {
	t.mu.Lock()
	defer t.mu.Unlock()

	h := t.byKey[account.Key]
	if h == nil {
		if len(t.byKey) >= t.Max() && !t.evictLocked() {
			return nil
		}
		h = t.insertLocked(account.Key)
	}
	if !account.At.Before(h.account.At) {
		h.account = account
	}
	h.users++
	return h
}

// noWriter is shared by the records that the node has never written.
var noWriter writer

func (t *Held) insertLocked(key string) *HeldRecord {
	last := t.notes.get(key)
	h := &HeldRecord{table: t, opened: time.Now(), earlier: cmp.Or(last.writer, &noWriter)}
	h.writer = *h.earlier
	if last.writer == nil {
		h.writer.name = t.prefix + rand.Text()[:6]
	}
	h.handed.counts = h.writer.counts
	h.answer.used = last.used

	t.byKey[key] = h
	t.count.Add(1)
	t.opened.Add(h.opened)
	return h
}

func (t *Held) removeLocked(h *HeldRecord, used int64) {
	h.setUnreportedLocked(time.Time{})
	delete(t.byKey, h.account.Key)
	t.count.Add(-1)
	t.opened.Remove(h.opened)

	t.notes.edit(h.account.Key, func(n note) note {
		n.used = used
		if h.writer.counts != (quota.Counts{}) {
			n.writer = new(h.writer)
		}
		return n
	})
}

// evictLocked removes a record that the ledger has whole. The store learns of its usage only
// from the reply to a report, so the records near their limit are the last to go.
func (t *Held) evictLocked() bool {
	var candidates []*HeldRecord
	scanned := 0
	for _, h := range t.byKey {
		if h.users == 0 && h.unreported.IsZero() && h.timedOut == 0 && h.ownWritersLocked() < maxOwnWriters {
			candidates = append(candidates, h)
		}
		scanned++
		if len(candidates) == evictionSample || scanned == evictionScan {
			break
		}
	}
	if len(candidates) == 0 {
		return false
	}

	h := slices.MinFunc(candidates, func(a, b *HeldRecord) int { return cmp.Compare(a.fullnessLocked(), b.fullnessLocked()) })
	t.removeLocked(h, h.answer.used)
	return true
}

// Select is Find for up to n random records in one of the states, or in any if none is named.
func (t *Held) Select(n int, states ...HeldState) (selected []*HeldRecord) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, h := range t.byKey {
		if len(selected) == n {
			break
		}
		if len(states) == 0 || slices.Contains(states, h.stateLocked()) {
			selected = append(selected, h)
		}
	}
	return selected
}

// Oldest returns since when the node has held a record; zero if it holds none.
func (t *Held) Oldest() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.opened.Oldest()
}

// OldestUnreported returns the time of the oldest change that the ledger lacks; zero if it has all.
func (t *Held) OldestUnreported() time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.unreported.Oldest()
}

// CountUnreported returns the number of records that the ledger lacks. The others can make room.
func (t *Held) CountUnreported() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.unreported.Count()
}

// Unreported yields the records that the ledger lacks, in batches.
func (t *Held) Unreported(yield func([]quota.Usage) bool) {
	if t.OldestUnreported().IsZero() {
		return
	}

	for some := range slices.Chunk(t.Select(t.Max(), OnlyHere, InRegions), savedBatch) {
		var usage []quota.Usage
		for _, h := range some {
			if s := h.Snapshot(); !s.Record.Empty() {
				usage = append(usage, queue.UsageOf(s.Account, s.Record))
			}
		}
		if len(usage) > 0 && !yield(usage) {
			return
		}
	}
}

// TakeAll empties the table, and returns the records with usage that the store lacks.
func (t *Held) TakeAll() (all []Snapshot) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, h := range t.byKey {
		if h.stateLocked() != Unchanged && !h.record.Empty() {
			all = append(all, h.snapshotLocked())
		}
		t.removeLocked(h, h.answer.used)
	}
	return all
}
