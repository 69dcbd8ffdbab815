package memstore

import "time"

// NewStopped returns an empty store whose clock stands at start.
func NewStopped(start time.Time) *Store {
	m := New()
	m.start, m.stopped = start, true
	return m
}

// Advance moves the store's clock forward.
func (m *Store) Advance(d time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.skipped += max(0, d)
}

// Now returns the time on the store's clock.
func (m *Store) Now() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.nowLocked()
}

func (m *Store) nowLocked() time.Time { return m.start.Add(m.elapsedLocked()) }

func (m *Store) elapsedLocked() time.Duration {
	if m.stopped {
		return m.skipped
	}
	return time.Since(m.start) + m.skipped
}
