package known

import (
	"hash/maphash"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/bounded"
)

// note has the hints for one record.
type note struct {
	// used is the usage beyond grants and resets that the node last saw.
	used int64
	// waitedAt is when a check last waited for other copies.
	waitedAt time.Time
	// writer is the node's from an earlier outage, or nil. The record would otherwise gain one with each.
	writer *writer
}

// notes are kept by a hash, which is much smaller than a key.
type notes struct {
	seed maphash.Seed

	mu     sync.Mutex
	byHash bounded.Map[uint64, note]
}

func newNotes(size int) *notes {
	return &notes{seed: maphash.MakeSeed(), byHash: bounded.Map[uint64, note]{Size: size}}
}

func (ns *notes) get(key string) note {
	hash := maphash.String(ns.seed, key)
	ns.mu.Lock()
	defer ns.mu.Unlock()

	n, _ := ns.byHash.Get(hash)
	return n
}

func (ns *notes) edit(key string, change func(note) note) {
	hash := maphash.String(ns.seed, key)
	ns.mu.Lock()
	defer ns.mu.Unlock()

	n, _ := ns.byHash.Get(hash)
	ns.byHash.Set(hash, change(n))
}
