package records

import (
	"hash/maphash"
	"sync"
)

// latest keeps a value for each of the records that were set last: at least size of them, and at most twice as many.
type latest[V any] struct {
	size int
	seed maphash.Seed

	mu           sync.Mutex
	young, older map[uint64]V
}

func newLatest[V any](size int) *latest[V] {
	return &latest[V]{size: size, seed: maphash.MakeSeed(), young: map[uint64]V{}}
}

func (l *latest[V]) set(key string, value V) {
	hash := maphash.String(l.seed, key)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.young) >= l.size {
		l.older = l.young
		l.young = map[uint64]V{}
	}
	l.young[hash] = value
}

func (l *latest[V]) get(key string) (V, bool) {
	hash := maphash.String(l.seed, key)
	l.mu.Lock()
	defer l.mu.Unlock()
	value, found := l.young[hash]
	if !found {
		value, found = l.older[hash]
	}
	return value, found
}
