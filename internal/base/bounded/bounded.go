// Package bounded has a map that forgets what was set longest ago.
package bounded

// Map keeps at least the Size keys that were set last, and at most twice as many.
// It is not safe for concurrent use.
type Map[K comparable, V any] struct {
	Size int

	young map[K]V
	older map[K]V
}

// Set stores a value, and may forget the older half of the keys.
func (m *Map[K, V]) Set(key K, value V) {
	if m.young == nil || len(m.young) >= m.Size {
		m.older = m.young
		m.young = map[K]V{}
	}
	m.young[key] = value
}

// Get returns the last value of a key.
func (m *Map[K, V]) Get(key K) (value V, found bool) {
	value, found = m.young[key]
	if !found {
		value, found = m.older[key]
	}
	return value, found
}
