package memstore

import (
	"time"

	"github.com/weirhq/weir/quota"
)

// takeTurnLocked gives a request one turn in several buckets, or none, as turn.lua does.
func (m *Store) takeTurnLocked(entries []quota.Entry, now time.Duration) []quota.Result {
	results := make([]quota.Result, len(entries))
	var turn time.Duration
	fits := true
	for i, e := range entries {
		r := &results[i]
		m.limits.edit(e.Key, now, func(bucket *record) { *r, _ = bucket.look(e, now) })
		if r.Wait > 0 && r.Wait <= e.MaxWait {
			turn = max(turn, r.Wait)
			r.OK = true
			r.Wait = 0
		}
		fits = fits && r.OK
	}
	if !fits {
		return results
	}

	for i, e := range entries {
		r := &results[i]
		r.Turn = turn
		if e.Cost > 0 {
			// A bucket that is full before the turn refills no further until then.
			// The turn was rounded up by under 1 ns.
			r.Left = min(r.Left, e.Capacity-max(0, turn-1).Seconds()*e.Refill) - e.Cost
			m.limits.edit(e.Key, now, func(bucket *record) { bucket.take(e, r, now) })
		}
	}
	return results
}
