package round

import (
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/bounded"
	"github.com/weirhq/weir/internal/base/memory"
)

// maxQueues bounds the memory that a flood of keys can take, per generation.
const maxQueues = 100_000

// queues holds the queues of the keys that borrowed in the last minute or two.
type queues struct {
	mu      sync.Mutex
	byKey   bounded.Map[string, *queue]
	rotated time.Time
	room    int // of a generation: maxQueues under the memory limit
}

// find returns nil for a key that has not borrowed lately.
func (qs *queues) find(key string) *queue {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q, _ := qs.byKey.Get(key)
	return q
}

// get returns the queue of a bucket. New numbers end its cached denial.
func (qs *queues) get(b Bucket) *queue {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if young, _ := qs.byKey.Len(); time.Since(qs.rotated) > time.Minute || young >= qs.room {
		qs.byKey.Age()
		qs.rotated = time.Now()
		qs.room = memory.Fit(maxQueues, memory.Ample)
	}

	q, found := qs.byKey.Get(b.Key)
	if !found {
		q = &queue{findings: findings{lenders: map[string]Grant{}, others: b.Capacity, heard: time.Now()}}
	}
	qs.byKey.Set(b.Key, q)

	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bucket != b {
		q.bucket, q.shortage = b, shortage{}
	}
	return q
}
