// Package bounded has a map that forgets what was set longest ago.
package bounded

import (
	"maps"
	"slices"
)

// Map holds two generations of keys. It is not safe for concurrent use.
type Map[K comparable, V any] struct {
	// Size is the most keys in a generation, so the map keeps at least the Size keys that were set last.
	// With 0, only Age ends a generation.
	Size int

	young map[K]V
	older map[K]V
}

// Set stores a value in the young generation.
func (m *Map[K, V]) Set(key K, value V) {
	if m.Size > 0 && len(m.young) >= m.Size {
		clear(m.older) // a new map would rehash its keys each time it grows
		m.young, m.older = m.older, m.young
	}
	if m.young == nil {
		m.young = map[K]V{}
	}

	m.young[key] = value
	delete(m.older, key)
}

// Age forgets the older generation, and starts a new one.
func (m *Map[K, V]) Age() {
	m.older = m.young
	m.young = map[K]V{}
}

// Get returns the last value of a key.
func (m *Map[K, V]) Get(key K) (value V, found bool) {
	value, found = m.young[key]
	if !found {
		value, found = m.older[key]
	}
	return value, found
}

// GetYoung is Get for the young generation, whose keys need no Set to stay.
func (m *Map[K, V]) GetYoung(key K) (value V, found bool) {
	value, found = m.young[key]
	return value, found
}

// Len returns the sizes of the generations.
func (m *Map[K, V]) Len() (young, older int) { return len(m.young), len(m.older) }

// Values returns all values, the young ones first.
func (m *Map[K, V]) Values() []V {
	return slices.AppendSeq(slices.Collect(maps.Values(m.young)), maps.Values(m.older))
}
