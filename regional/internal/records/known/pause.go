package known

import (
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/outage"
)

// A pause of a record's leases travels with a node's sum, and ends when that sum is forgotten.
const (
	// renewPauseAfter bounds the messages about a record that is corrected all the time.
	renewPauseAfter = EmptyFor / 2
	// pauseHolds is how long a node relies on a pause. The rest is for the renewal to arrive.
	pauseHolds = EmptyFor - time.Second
)

// LeasesPaused reports whether any node has lately paused the leases of a record.
func (s *Sums) LeasesPaused(key string) bool {
	return slices.ContainsFunc(s.Of(key), func(sum outage.Sum) bool { return sum.PausesLeases })
}

// PauseLeases begins or renews this node's pause of a record's leases.
// It returns when the pause began, and what the other nodes must be told.
func (s *Sums) PauseLeases(key string) (since time.Time, tell []outage.Sum) {
	s.mu.Lock()
	defer s.mu.Unlock()

	own := s.findLocked(key, s.node)
	running := own != nil && own.PausesLeases && time.Since(own.changed) < pauseHolds
	if running && time.Since(own.changed) < renewPauseAfter {
		return own.pausedSince, nil
	}

	own = s.renewLocked(key)
	own.PausesLeases = true
	if !running {
		own.pausedSince = own.changed
	}
	return own.pausedSince, []outage.Sum{own.Sum}
}
