// Package memstore keeps limits and usage records in the memory of one process.
package memstore

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/quota"
)

// Store answers as the scripts of package lua
// do, and forgets full buckets and members that ended. Safe for concurrent use.
type Store struct {
	start time.Time // all times count from here, on the monotonic clock
	mu    sync.Mutex
	// stopped says that only Advance moves the clock, and skipped is by how much it has.
	stopped bool
	skipped time.Duration
	keys    map[string]*record
	usage   map[string]*usageRecord
}

// record is a bucket, or a set with the time at which each member ends.
type record struct {
	tokens   float64        // in the bucket
	at       time.Duration  // when there were so many
	estimate quota.Estimate // at the same time
	members  map[string]time.Duration
	window   time.Duration // that the ends of the members assume
	note     string        // of a request's marker
	expires  time.Duration // from then on the record says the same as none: full
}

const (
	// Epsilon is what comparisons allow, since fractions of a token do not add up exactly.
	Epsilon = 1e-6
	// maxKeys bounds the memory that a flood of keys can take; above it, any are forgotten.
	maxKeys = 1_000_000
	// forever counts as never, and fits a time.Duration.
	forever = 1e9 * time.Second
)

// New returns an empty store, in which every limit is full.
func New() *Store {
	return &Store{start: time.Now(), keys: map[string]*record{}, usage: map[string]*usageRecord{}}
}

// Take takes, for each group of entries, every entry's cost or nothing. The entries of a group have different keys.
func (m *Store) Take(_ context.Context, groups ...[]quota.Entry) ([][]quota.Result, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.elapsedLocked()
	all := make([][]quota.Result, len(groups))
	for g, entries := range groups {
		if len(entries) > 0 && entries[0].MaxWait > 0 {
			all[g] = m.takeTurnLocked(entries, now)
			continue
		}
		results, needs, fits := make([]quota.Result, len(entries)), make([]float64, len(entries)), true
		for i, e := range entries {
			if e.Quota != nil {
				results[i] = m.checkQuotaLocked(e)
			} else {
				results[i], needs[i] = m.find(e.Key, now).look(e, now)
			}
			fits = fits && results[i].OK
		}
		for i, e := range entries {
			switch {
			case (!fits || e.Cost <= 0) && e.Quota != nil:
				m.refuseQuotaLocked(e, &results[i])
			case !fits || e.Cost <= 0:
			case e.Quota != nil:
				m.chargeQuotaLocked(e, &results[i])
			default:
				results[i].Left -= needs[i]
				m.find(e.Key, now).take(e, &results[i], now)
			}
		}
		all[g] = results
	}
	return all, nil
}

// Lend moves tokens out of a bucket, or in when Want is negative. It says how
// many, never less than 0, and what is left.
func (m *Store) Lend(ctx context.Context, l quota.Loan) (moved, left float64, err error) {
	b, err := m.LendTracked(ctx, l, quota.Tracking{}, quota.Tally{})
	return b.Moved, b.Left, err
}

// LendTracked is Lend that also applies a tally to the bucket's estimate.
func (m *Store) LendTracked(_ context.Context, l quota.Loan, tracking quota.Tracking, tally quota.Tally) (quota.Balance, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.elapsedLocked()
	r := m.find(l.Key, now)
	left := r.level(l.Capacity, l.Refill, now)
	out := max(0, min(left-l.Keep, max(l.Want, l.Part*left)))
	if l.Want < 0 && l.NotIntoDebt && left < -Epsilon {
		out = 0
	} else if l.Want < 0 {
		out = max(l.Want, left-l.Capacity)
	}
	e := quota.Entry{Capacity: l.Capacity, Refill: l.Refill, Tracking: tracking}
	estimate := applyTally(r.estimateAt(e, now), e, tally)
	if out != 0 || tally != (quota.Tally{}) {
		r.fill(e, left-out, estimate, now)
	} else {
		r.keep(e, left, estimate, now)
	}
	return quota.Balance{Moved: math.Abs(out), Left: left - out, Estimate: estimate}, nil
}

// FreeNewest removes the newest entry of a sliding log and reports whether there was one.
func (m *Store) FreeNewest(_ context.Context, key string, window time.Duration) (bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.elapsedLocked()
	r := m.find(key, now)
	r.look(quota.Entry{Window: window}, now) // drops the entries that have ended
	if len(r.members) == 0 {
		return false, nil
	}
	delete(r.members, slices.MaxFunc(slices.Collect(maps.Keys(r.members)), func(a, b string) int {
		return cmp.Or(cmp.Compare(r.members[a], r.members[b]), cmp.Compare(a, b))
	}))
	return true, nil
}

// Give takes a member out of a set, or deletes the key.
func (m *Store) Give(_ context.Context, key, member string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if delete(m.find(key, m.elapsedLocked()).members, member); member == "" {
		delete(m.keys, key)
	}
	return nil
}

// find returns the record of a key. For each new one it looks at two others, in
// random order, so that those which expired never outnumber the rest for long.
func (m *Store) find(key string, now time.Duration) *record {
	r := m.keys[key]
	if r == nil {
		looked := 0
		for k, other := range m.keys {
			if other.expires <= now || len(m.keys) >= maxKeys {
				delete(m.keys, k)
			}
			if looked++; looked == 2 {
				break
			}
		}
		r = &record{}
		m.keys[key] = r
	}
	if r.expires <= now {
		*r = record{tokens: math.Inf(1)}
	}
	return r
}

// look says whether an entry fits, and what it needs: a member that is there is renewed for free.
func (r *record) look(e quota.Entry, now time.Duration) (result quota.Result, need float64) {
	need, result.Left, result.Note = e.Cost, r.level(e.Capacity, e.Refill, now), r.note
	result.Estimate = r.estimateAt(e, now)
	if e.Window > 0 {
		r.applyWindow(e.Window, now)
		if r.members[e.Member] > 0 {
			need = 0
		}
		result.Left = e.Capacity - float64(len(r.members))
	} else {
		r.keep(e, result.Left, result.Estimate, now)
	}
	short := need - result.Left
	switch {
	case need <= 0 || short <= Epsilon:
		result.OK = true
	case e.Cost > e.Capacity+Epsilon: // it never fits
	case e.Window > 0:
		ends := slices.Sorted(maps.Values(r.members))
		result.Wait = ends[int(math.Ceil(short-Epsilon))-1] + e.Window - r.window - now
	default:
		result.Wait = RefillTime(short/e.Refill) % forever
	}
	return result, need
}

// applyWindow drops the members that have ended. A changed window holds for old members too.
func (r *record) applyWindow(window, now time.Duration) {
	r.window = min(r.window, window)
	for k, ends := range r.members {
		r.members[k] = min(ends, now+r.window)
		if ends = r.members[k] + window - r.window; ends <= now {
			delete(r.members, k)
		}
		r.expires = max(r.expires, ends)
	}
}

// keep extends the life of a bucket that was written for a faster refill or a smaller capacity.
func (r *record) keep(e quota.Entry, tokens float64, estimate quota.Estimate, now time.Duration) {
	if estimate.Known {
		tokens = min(tokens, estimate.Total*e.Tracking.Share)
	}
	if tokens < e.Capacity-Epsilon {
		r.expires = max(r.expires, now+RefillTime((e.Capacity-tokens)/e.Refill))
	}
}

// take charges an entry that fits. result.Left is the level after the charge.
func (r *record) take(e quota.Entry, result *quota.Result, now time.Duration) {
	if e.Window == 0 {
		result.Estimate = applyTally(result.Estimate, e, quota.Tally{Kind: quota.SpentHere, Amount: e.Cost})
		r.fill(e, result.Left, result.Estimate, now)
		r.note = e.Note
		return
	}
	if r.members == nil {
		r.members, r.window = map[string]time.Duration{}, e.Window
	}
	r.members[e.Member] = now + r.window
	r.expires = now + e.Window
}

// refilled is what a rate per second has added since the bucket was written.
func (r *record) refilled(refill float64, now time.Duration) float64 {
	return (now - r.at).Seconds() * refill
}

// level is what is in the bucket now.
func (r *record) level(capacity, refill float64, now time.Duration) float64 {
	return min(capacity, r.tokens+r.refilled(refill, now))
}

// fill sets the level, until the bucket is full whatever happens.
func (r *record) fill(e quota.Entry, tokens float64, estimate quota.Estimate, now time.Duration) {
	lowest := min(0, tokens, estimate.Total*e.Tracking.Share)
	r.tokens, r.estimate, r.at, r.expires = tokens, estimate, now, now+RefillTime((e.Capacity-lowest)/e.Refill)
}

// estimateAt returns the estimate of a tracked bucket, refilled until now.
func (r *record) estimateAt(e quota.Entry, now time.Duration) quota.Estimate {
	if !e.Tracking.Enabled() {
		return quota.Estimate{}
	}
	whole, deficit := e.Capacity/e.Tracking.Share, e.Capacity-r.level(e.Capacity, e.Refill, now)
	total := whole - deficit
	if r.estimate.Known {
		total = min(whole, r.estimate.Total+r.refilled(e.Refill, now)/e.Tracking.Share)
	}
	unreported := min(r.estimate.Unreported, max(deficit, whole-total))
	if r.refilled(e.Refill, now)+Epsilon >= e.Capacity {
		unreported = max(0, unreported)
	}
	return quota.Estimate{Known: true, Total: total, Unreported: unreported}
}

func applyTally(estimate quota.Estimate, e quota.Entry, tally quota.Tally) quota.Estimate {
	if !estimate.Known {
		return estimate
	}
	whole := e.Capacity / e.Tracking.Share
	switch tally.Kind {
	case quota.Measured:
		estimate.Total = min(whole, tally.Amount)
	case quota.SpentElsewhere:
		estimate.Total = min(whole, estimate.Total-tally.Amount)
	case quota.SpentHere, quota.CorrectedHere:
		estimate.Total = min(whole, estimate.Total-tally.Amount)
		estimate.Unreported += tally.Amount
		step := max(estimate.Total/10, whole/100) / float64(e.Tracking.Regions)
		returnsReported := estimate.Unreported-Epsilon <= -1
		if tally.Kind == quota.CorrectedHere || returnsReported || math.Abs(estimate.Unreported)+Epsilon >= step {
			estimate.Report, estimate.Unreported = estimate.Unreported, 0
		}
	}
	return estimate
}

// RefillTime takes seconds and rounds up; what does not fit, or is no number, is forever.
func RefillTime(s float64) time.Duration {
	if s < forever.Seconds() {
		return time.Duration(math.Ceil(s * float64(time.Second)))
	}
	return forever
}
