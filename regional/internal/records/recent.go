package records

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
)

// Usage waits in Redis for a few seconds before it is reported, and Redis can stop or lose it meanwhile. The node therefore
// remembers the counts that it has lately seen. Copies merge by maximum, so giving them back once too often does no harm.

// seen is a record as the node's changes have left it.
type seen struct {
	account quota.Account
	at      time.Time // of the last change
	// terms are those of the last check, and included is the highest amount of any that was admitted.
	terms    quota.Terms
	included *quota.Amount
	// spent is the count of the writer that the last check here was charged to. Returns are kept only with
	// their whole record: a copy that got them without the other writers' charges would write them off.
	writer string
	spent  int64
	// rest holds earlier writers, and what other changes saw. It is usually nil.
	rest *quota.Record
}

func (s *seen) record() quota.Record {
	record := quota.Record{Terms: s.terms, Included: s.included}
	if s.writer != "" {
		record.Writers = map[string]quota.Counts{s.writer: {Spent: s.spent}}
	}
	if s.rest != nil {
		record = record.Merge(*s.rest)
	}
	record.Compared = false // the node cannot vouch for a copy that has lost data
	return record
}

// isAheadOf reports whether a copy lacks counts of a region's writers.
func (s *seen) isAheadOf(stored *quota.Record, region string) bool {
	if s.rest != nil {
		for writer, counts := range s.rest.Writers {
			if quota.WriterRegion(writer) == region && report.IsAhead(counts, stored.Writers[writer]) {
				return true
			}
		}
	}
	return s.spent > stored.Writers[s.writer].Spent
}

// recent holds two generations of records, at most bounds.queued in all. A generation lasts
// for scanPause or bounds.jobs records, and longer while the one before it is unconfirmed.
type recent struct {
	region  string
	bounds  bounds
	backlog *backlog
	// wanted reports whether there is a bill to protect, and watch asks for calls of confirm.
	wanted func() bool
	watch  func()

	mu           sync.Mutex
	young, older map[string]*seen
	youngSince   time.Time
	latest       *seen
	// unconfirmed is the time since which usage may have been lost before its report; zero if none may.
	unconfirmed time.Time
	// suspects seemed lower in the store, which replies that overtake each other also cause.
	suspects map[*seen]bool
}

func (r *recent) note(account *quota.Account, edit func(*seen)) {
	if !r.wanted() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.young[account.Key]
	if s == nil {
		s = r.older[account.Key]
		if s == nil {
			s = &seen{}
		}
		delete(r.older, account.Key)
		full := len(r.young)+len(r.older) >= r.bounds.queued
		if r.young == nil || full || (len(r.young) >= r.bounds.jobs && r.olderIsConfirmedLocked()) {
			r.ageLocked()
		}
		r.young[account.Key] = s
	}
	s.account, s.at, r.latest = *account, time.Now(), s
	edit(s)
	if r.unconfirmed.IsZero() {
		r.unconfirmed = s.at
		r.watch()
	}
}

// sawCharge remembers the counts that a charge has left in the store.
func (r *recent) sawCharge(c *quota.Charge, receipt *quota.Receipt) {
	writer := receipt.Marks.Writer
	if writer == "" {
		return
	}
	r.note(&c.Account, func(s *seen) {
		if s.writer != "" && s.writer != writer {
			s.rest, s.spent, r.suspects[s] = new(s.record()), 0, true
		}
		if receipt.Own.Spent > s.spent {
			s.writer, s.spent = writer, receipt.Own.Spent
		} else {
			r.suspects[s] = true
		}
		if c.Terms.After(s.terms) {
			s.terms = c.Terms
		}
	})
}

// sawAdmission remembers the terms of an admitted check.
func (r *recent) sawAdmission(account *quota.Account, terms *quota.Terms) {
	r.note(account, func(s *seen) {
		if included := terms.Included(); s.included == nil || s.included.Less(included) {
			s.included = new(included)
		}
		if terms.After(s.terms) {
			s.terms = *terms
		}
	})
}

// sawRecord remembers a record after any other change of its usage.
func (r *recent) sawRecord(account quota.Account, record quota.Record) {
	if !record.Empty() {
		r.note(&account, func(s *seen) { s.rest = new(record.Merge(s.record())) })
	}
}

// compare notes the copies that seem to lack what the node remembers.
func (r *recent) compare(copies []report.Result[quota.Copy]) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range copies {
		c := &copies[i].Value
		if s := r.findLocked(c.Account.Key); s != nil && s.isAheadOf(&c.Record, r.region) {
			r.suspects[s] = true
		}
	}
}

func (r *recent) findLocked(key string) *seen { return cmp.Or(r.young[key], r.older[key]) }

// record returns what is remembered of a key, which can be nothing.
func (r *recent) record(key string) (record quota.Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s := r.findLocked(key); s != nil {
		return s.record()
	}
	return record
}

// all returns the unconfirmed records first. Like the results of takeSuspects and last, they are read through snapshots.
func (r *recent) all() []*seen {
	r.mu.Lock()
	defer r.mu.Unlock()
	var first, rest []*seen
	for _, generation := range []map[string]*seen{r.young, r.older} {
		for _, s := range generation {
			if s.at.Before(r.unconfirmed) {
				rest = append(rest, s)
			} else {
				first = append(first, s)
			}
		}
	}
	return append(first, rest...)
}

func (r *recent) takeSuspects() []*seen {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer clear(r.suspects)
	return slices.Collect(maps.Keys(r.suspects))
}

// last returns the record that has changed last, if any is remembered.
func (r *recent) last() []*seen {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.young)+len(r.older) == 0 {
		return nil
	}
	return []*seen{r.latest}
}

func (r *recent) snapshots(of []*seen) []seen {
	r.mu.Lock()
	defer r.mu.Unlock()
	snapshots := make([]seen, len(of))
	for i, s := range of {
		snapshots[i] = *s
	}
	return snapshots
}

func (r *recent) unconfirmedSince() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.unconfirmed
}

// confirm notes that the usage before a time no longer depends on the store.
func (r *recent) confirm(until time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.unconfirmed.IsZero():
	case r.latest.at.Before(until):
		r.unconfirmed = time.Time{}
	case r.unconfirmed.Before(until):
		r.unconfirmed = until
	}
}

func (r *recent) olderIsConfirmedLocked() bool {
	return len(r.older) == 0 || r.unconfirmed.IsZero() || r.unconfirmed.After(r.youngSince)
}

// forgetOld starts a new generation if that is due.
func (r *recent) forgetOld() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.youngSince) >= scanPause && r.olderIsConfirmedLocked() {
		r.ageLocked()
	}
}

func (r *recent) ageLocked() {
	if !r.olderIsConfirmedLocked() {
		r.backlog.drop(r.unconfirmed)
	}
	r.young, r.older, r.youngSince = map[string]*seen{}, r.young, time.Now()
}

// backdate says that the unconfirmed usage includes a change which the node had accepted at an earlier time.
func (r *recent) backdate(accepted time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.unconfirmed.IsZero() {
		r.unconfirmed = earliest(r.unconfirmed, accepted)
	}
}
