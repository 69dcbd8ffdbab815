package records

import (
	"crypto/rand"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/batch"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
)

// While the store is down, the node itself is a writer. It holds what the failure mode admits, and hands it
// to the other regions and the ledger. Since copies merge by maximum, every step can be repeated.

// Holder keeps the usage and the returns that the store lacks, until it takes them.
type Holder struct {
	base

	held heldRecords
	// unapplied has the corrections that count for admission, and for nothing else.
	unapplied *unapplied
	// lastUsed is the usage beyond grants and resets that the store last showed.
	lastUsed *latest[int64]
	// writers are those of earlier pauses. A record would otherwise gain one with each.
	writers   *latest[writer]
	questions *batch.Collector[string, *question]
}

// writer is the node's name in a record, with its counts. Copies merge by maximum, so it can only go on from those.
type writer struct {
	name string
	own  quota.Counts
}

// heldRecord is a record in the node's memory.
type heldRecord struct {
	account quota.Account
	writer
	balance
	// pause tells this entry from earlier and later ones of the same record.
	pause int64
	// record has the writer's counts, and what other copies have replied.
	record quota.Record
	// handed is the writer's counts as another copy last received them.
	handed quota.Counts
	// changes counts those that matter for the bill. handedChanges is how many another copy has.
	changes, handedChanges int
	// unreported is the time of the oldest change that the ledger lacks; zero if it has all.
	unreported time.Time
	// copiedAt is when a snapshot was taken.
	copiedAt time.Time
}

// heldRecords holds at most bounds.held records.
type heldRecords struct {
	mu     sync.Mutex
	byKey  map[string]*heldRecord
	pauses int64
}

const heldFull = "the memory for quota usage is full, so further customers' usage is not recorded until Redis is back"

// hold adds counts to a held record and returns a snapshot. It reports false if there is no room.
func (hd *Holder) hold(account quota.Account, facts quota.Record, more quota.Counts) (heldRecord, bool) {
	h, ok := hd.open(account, func(h *heldRecord) { h.add(facts, more) })
	if !ok {
		hd.metrics.Dropped.WithLabelValues("replay").Inc()
		if hd.warnings.Due(heldFull) {
			slog.Warn(heldFull, "region", hd.self.Region, "records", hd.bounds.held)
		}
		return h, false
	}
	if more != (quota.Counts{}) {
		hd.ledger.NoteHeld()
	}
	if more.Spent > h.handed.Spent || (more.Spent > 0 && h.handedChanges == 0) {
		hd.queues.replays.add(jobFor(account, true)) // other regions soon know enough usage to settle any one check
	}
	return h, true
}

// open is change for a record that may not be held yet. It reports false if there is no room.
func (hd *Holder) open(account quota.Account, edit func(*heldRecord)) (heldRecord, bool) {
	hd.held.mu.Lock()
	defer hd.held.mu.Unlock()
	h := hd.held.byKey[account.Key]
	if h == nil {
		if len(hd.held.byKey) >= hd.bounds.held {
			return heldRecord{}, false
		}
		w, reused := hd.writers.get(account.Key)
		if !reused {
			w.name = hd.self.Region + "@" + rand.Text()[:12]
		}
		used, _ := hd.lastUsed.get(account.Key)
		hd.held.pauses++
		h = &heldRecord{writer: w, handed: w.own, pause: hd.held.pauses, balance: balance{others: used - net(w.own), shared: net(w.own)}}
		hd.held.byKey[account.Key] = h
	}
	h.account = account
	edit(h)
	hd.queues.replays.add(jobFor(account, false))
	return *h, true
}

// add replaces the record, so that snapshots stay as they are.
func (h *heldRecord) add(facts quota.Record, more quota.Counts) {
	billed := quota.Record{Writers: facts.Writers, Included: facts.Included}
	if more != (quota.Counts{}) || report.Adds(&billed, &h.record) {
		h.changes, h.unreported = h.changes+1, earliest(h.unreported, time.Now())
	}
	h.record = h.record.Merge(facts)
	if more != (quota.Counts{}) {
		h.own.Spent += more.Spent
		h.own.Returned += more.Returned
		h.own.Overflowed += more.Overflowed
		h.record.Writers[h.name] = h.own
	}
}

// change calls edit if the record is held, and returns a snapshot from afterwards.
func (r *heldRecords) change(key string, edit func(*heldRecord)) (heldRecord, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.byKey[key]
	if h == nil {
		return heldRecord{}, false
	}
	edit(h)
	h.copiedAt = time.Now()
	return *h, true
}

func (r *heldRecords) get(key string) (heldRecord, bool) { return r.change(key, func(*heldRecord) {}) }

func (r *heldRecords) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.byKey)
}

// oldestUnreported returns the time of the oldest change that the ledger lacks; zero if it has all.
func (r *heldRecords) oldestUnreported() (oldest time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, h := range r.byKey {
		oldest = earliest(oldest, h.unreported)
	}
	return oldest
}

// savedBatch is the number of held records that are copied at a time.
const savedBatch = 500

// unreported yields the records that the ledger lacks, in batches.
func (r *heldRecords) unreported(yield func([]quota.Usage) bool) {
	var records []*heldRecord
	r.mu.Lock()
	for _, h := range r.byKey {
		if !h.unreported.IsZero() && !h.record.Empty() {
			records = append(records, h)
		}
	}
	r.mu.Unlock()
	for batch := range slices.Chunk(records, savedBatch) {
		usage := make([]quota.Usage, len(batch))
		r.mu.Lock()
		for i, h := range batch {
			usage[i] = usageOf(h.account, h.record)
		}
		r.mu.Unlock()
		if !yield(usage) {
			return
		}
	}
}

// takeAll empties the set.
func (r *heldRecords) takeAll() []*heldRecord {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer clear(r.byKey)
	return slices.Collect(maps.Values(r.byKey))
}

// putBack holds usage that the store has lost or cannot answer for, and reports whether that was new.
func (hd *Holder) putBack(u *quota.Usage, since time.Time) bool {
	before, _ := hd.held.get(u.Account.Key)
	after, ok := hd.hold(u.Account, u.Record, quota.Counts{})
	if !ok {
		hd.backlog.drop(since)
	}
	if !ok || after.changes == before.changes {
		return false
	}
	hd.held.change(u.Account.Key, func(h *heldRecord) { h.unreported = earliest(h.unreported, since) })
	hd.queues.replays.add(jobFor(u.Account, true))
	return true
}

// Hold keeps a check that the failure mode admitted, and that the store certainly did not charge.
func (hd *Holder) Hold(account quota.Account, terms quota.Terms, cost int64) {
	hd.holdAdmitted(account, quota.Record{Terms: terms, Included: new(terms.Included())}, quota.Counts{Spent: cost})
}

// holdAdmitted is hold for counts that are lost if there is no room.
func (hd *Holder) holdAdmitted(account quota.Account, facts quota.Record, more quota.Counts) {
	if _, ok := hd.hold(account, facts, more); !ok && more != (quota.Counts{}) {
		hd.ledger.NoteLoss(report.MemoryFull, earliest(account.At, time.Now()))
	}
}
