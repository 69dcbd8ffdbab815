package known

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/bounded"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/records/queue"
)

// Usage waits in Redis for a few seconds before it is reported, and Redis can stop or lose it meanwhile. The node therefore
// remembers the counts that it has lately seen. Copies merge by maximum, so giving them back once too often does no harm.

// RecentFor is the least time for which a change is remembered while there is room.
const RecentFor = 30 * time.Second

// Seen is a record as the node's changes have left it.
type Seen struct {
	Account quota.Account
	At      time.Time // of the last change
	// terms are those of the last check, and included is the highest amount of any that was admitted.
	terms    quota.Terms
	included *quota.Amount
	// spent is the count of the writer that the last check here was charged to. Returns are kept only with
	// their whole record: a copy that got them without the other writers' charges would write them off.
	Writer string
	spent  int64
	// rest holds earlier writers, and what other changes saw. It is usually nil.
	rest *quota.Record
}

// seeTerms keeps the later terms. It copies their plans, which would keep the check's whole charge
// alive, and lengthen each garbage collection.
func (s *Seen) seeTerms(t *quota.Terms) {
	if !t.After(s.terms) {
		return
	}

	plans := s.terms.Plans
	if !slices.Equal(plans, t.Plans) {
		plans = slices.Clone(t.Plans)
	}
	s.terms = *t
	s.terms.Plans = plans
}

// Record returns what a copy should have at least.
func (s *Seen) Record() quota.Record {
	record := quota.Record{Terms: s.terms, Included: s.included}
	if s.Writer != "" {
		record.Writers = map[string]quota.Counts{s.Writer: {Spent: s.spent}}
	}
	if s.rest != nil {
		record = record.Merge(*s.rest)
	}
	record.Compared = false // the node cannot vouch for a copy that has lost data
	return record
}

// IsAheadOf reports whether a copy lacks counts of a region's writers.
func (s *Seen) IsAheadOf(stored *quota.Record, region string) bool {
	if s.rest != nil {
		for writer, counts := range s.rest.Writers {
			if quota.WriterRegion(writer) == region && report.IsAhead(counts, stored.Writers[writer]) {
				return true
			}
		}
	}
	return s.spent > stored.Writers[s.Writer].Spent
}

// HasEndedWriter reports whether the node remembers a writer that the copy's own has replaced.
func (s *Seen) HasEndedWriter(stored *quota.Copy) bool {
	current := stored.Version.Writer
	for writer := range s.Record().Writers {
		if writer != current && quota.WriterRegion(writer) == quota.WriterRegion(current) {
			return true
		}
	}
	return false
}

// IsReported reports whether a copy shows that the ledger has the node's changes, whatever other nodes have added since.
func (s *Seen) IsReported(stored *quota.Copy) bool {
	onlyCharged := s.rest == nil && s.Writer != "" && s.Writer == stored.Version.Writer
	return !stored.Unreported || (onlyCharged && stored.Marks.Reported >= s.spent+stored.Record.Writers[s.Writer].Returned)
}

// Recent holds two generations of records, at most Bounds.Queued in all. A generation lasts
// for RecentFor or Bounds.Jobs records, and longer while the one before it is unconfirmed.
type Recent struct {
	region  string
	bounds  Bounds
	backlog *Backlog
	// wanted says that there is a bill to protect, and watch asks for calls of Confirm.
	wanted bool
	watch  func()

	mu         sync.Mutex
	byKey      bounded.Map[string, *Seen]
	youngSince time.Time
	latest     *Seen
	// unconfirmed is the time since which usage may have been lost before its report; zero if none may.
	unconfirmed time.Time
	// suspects seemed lower in the store, which replies that overtake each other also cause.
	suspects map[*Seen]bool
}

func (r *Recent) note(account *quota.Account, edit func(*Seen)) {
	if !r.wanted {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()

	s, isYoung := r.byKey.GetYoung(account.Key)
	if !isYoung {
		s = r.findLocked(account.Key)
		young, older := r.byKey.Len()
		full := s == nil && young+older >= r.bounds.Queued
		if r.youngSince.IsZero() || full || (young >= r.bounds.Jobs && r.olderIsConfirmedLocked()) {
			r.ageLocked()
		}
		if s == nil {
			s = &Seen{}
		}
		r.byKey.Set(account.Key, s)
	}

	s.Account = *account
	s.At = time.Now()
	r.latest = s
	edit(s)

	if r.unconfirmed.IsZero() {
		r.unconfirmed = s.At
		r.watch()
	}
}

// SawCharge remembers the counts that a charge has left in the store.
func (r *Recent) SawCharge(c *quota.Charge, receipt *quota.Receipt) {
	writer := receipt.Marks.Writer
	if writer == "" {
		return
	}
	r.note(&c.Account, func(s *Seen) {
		if s.Writer != "" && s.Writer != writer {
			s.rest = new(s.Record())
			s.spent = 0
			r.suspects[s] = true
		}
		if receipt.Own.Spent > s.spent {
			s.Writer = writer
			s.spent = receipt.Own.Spent
		} else {
			r.suspects[s] = true
		}
		s.seeTerms(&c.Terms)
	})
}

// SawAdmission remembers the terms of an admitted check.
func (r *Recent) SawAdmission(account *quota.Account, terms *quota.Terms) {
	r.note(account, func(s *Seen) {
		if included := terms.Included(); s.included == nil || s.included.Less(included) {
			s.included = new(included)
		}
		s.seeTerms(terms)
	})
}

// SawRecord remembers a record after any other change of its usage.
func (r *Recent) SawRecord(account quota.Account, record quota.Record) {
	if !record.Empty() {
		r.note(&account, func(s *Seen) { s.rest = new(record.Merge(s.Record())) })
	}
}

// Compare notes the copies that seem to lack what the node remembers.
func (r *Recent) Compare(stored []report.Result[quota.Copy]) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range stored {
		c := &stored[i].Value
		if s := r.findLocked(c.Account.Key); s != nil && s.IsAheadOf(&c.Record, r.region) {
			r.suspects[s] = true
		}
	}
}

func (r *Recent) findLocked(key string) *Seen {
	s, _ := r.byKey.Get(key)
	return s
}

// Record returns what is remembered of a key, which can be nothing.
func (r *Recent) Record(key string) quota.Record {
	u, _ := r.usage(key)
	return u.Record
}

func (r *Recent) usage(key string) (u quota.Usage, found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.findLocked(key); s != nil {
		return quota.Usage{Account: s.Account, Record: s.Record()}, true
	}
	return u, false
}

// All returns the unconfirmed records first. Like the results of TakeSuspects and Last, they are read through Snapshots.
func (r *Recent) All() []*Seen {
	r.mu.Lock()
	defer r.mu.Unlock()
	var first, rest []*Seen
	for _, s := range r.byKey.Values() {
		if s.At.Before(r.unconfirmed) {
			rest = append(rest, s)
		} else {
			first = append(first, s)
		}
	}
	return append(first, rest...)
}

// TakeSuspects returns and forgets the records that have seemed lower in the store.
func (r *Recent) TakeSuspects() []*Seen {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer clear(r.suspects)
	return slices.Collect(maps.Keys(r.suspects))
}

// Last returns the record that has changed last, if any is remembered.
func (r *Recent) Last() []*Seen {
	r.mu.Lock()
	defer r.mu.Unlock()
	if young, older := r.byKey.Len(); young+older == 0 {
		return nil
	}
	return []*Seen{r.latest}
}

// Snapshots returns records as they are now.
func (r *Recent) Snapshots(of []*Seen) []Seen {
	r.mu.Lock()
	defer r.mu.Unlock()
	snapshots := make([]Seen, len(of))
	for i, s := range of {
		snapshots[i] = *s
	}
	return snapshots
}

// UnconfirmedSince returns since when usage may have been lost before its report; zero if none may.
func (r *Recent) UnconfirmedSince() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.unconfirmed
}

// Confirm notes that the usage before a time no longer depends on the store.
func (r *Recent) Confirm(until time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.unconfirmed.IsZero():
	case r.latest.At.Before(until):
		r.unconfirmed = time.Time{}
	case r.unconfirmed.Before(until):
		r.unconfirmed = until
	}
}

func (r *Recent) olderIsConfirmedLocked() bool {
	_, older := r.byKey.Len()
	return older == 0 || r.unconfirmed.IsZero() || r.unconfirmed.After(r.youngSince)
}

// ForgetOld starts a new generation if that is due.
func (r *Recent) ForgetOld() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.youngSince) >= RecentFor && r.olderIsConfirmedLocked() {
		r.ageLocked()
	}
}

func (r *Recent) ageLocked() {
	if !r.olderIsConfirmedLocked() {
		r.backlog.Drop(r.unconfirmed)
	}

	r.byKey.Age()
	r.youngSince = time.Now()
}

// Backdate says that the unconfirmed usage includes a change which the node had accepted at an earlier time.
func (r *Recent) Backdate(accepted time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.unconfirmed.IsZero() {
		r.unconfirmed = queue.Earliest(r.unconfirmed, accepted)
	}
}
