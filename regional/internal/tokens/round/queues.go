package round

import (
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/bounded"
	"github.com/weirhq/weir/internal/base/memory"
)

// maxQueues bounds the memory that a flood of keys can take, per generation.
const maxQueues = 100_000

// queues has the queues of the buckets that borrowed in the last minute or two.
type queues struct {
	budget memory.Budget

	mu      sync.Mutex
	byKey   bounded.Map[string, *queue]
	rotated time.Time
	room    int // queues per generation: maxQueues, or fewer under a memory limit
}

// find returns nil for a key that has not borrowed lately.
func (qs *queues) find(key string) *queue {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q, _ := qs.byKey.Get(key)
	return q
}

// get returns the queue of a bucket. A change of its capacity or refill ends its cached denial.
func (qs *queues) get(b Bucket) *queue {
	qs.mu.Lock()
	defer qs.mu.Unlock()

	if young, _ := qs.byKey.Len(); time.Since(qs.rotated) > time.Minute || young >= qs.room {
		qs.byKey.Age()
		qs.rotated = time.Now()
		qs.room = qs.budget.Fit(maxQueues, memory.Ample)
	}

	q, found := qs.byKey.Get(b.Key)
	if !found {
		q = &queue{levels: levels{lenders: map[string]Grant{}, others: b.Capacity, heardAt: time.Now()}}
	}
	qs.byKey.Set(b.Key, q)

	q.mu.Lock()
	defer q.mu.Unlock()

	if q.bucket != b {
		q.bucket = b
		q.shortage = shortage{}
	}
	return q
}
