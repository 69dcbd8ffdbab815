package tokens

import (
	"sync"
	"time"
)

// maxQueues bounds the memory that a flood of keys can take, per generation.
const maxQueues = 100_000

// borrowQueues holds the queues of the keys that borrowed in the last minute or two.
type borrowQueues struct {
	mu         sync.Mutex
	young, old map[string]*borrowQueue
	rotated    time.Time
}

// find returns nil for a key that has not borrowed lately.
func (qs *borrowQueues) find(key string) *borrowQueue {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if q := qs.young[key]; q != nil {
		return q
	}
	return qs.old[key]
}

// get returns the queue of a bucket. New numbers end its cached denial.
func (qs *borrowQueues) get(b Bucket) *borrowQueue {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if time.Since(qs.rotated) > time.Minute || len(qs.young) >= maxQueues {
		qs.young, qs.old, qs.rotated = map[string]*borrowQueue{}, qs.young, time.Now()
	}
	q := qs.young[b.Key]
	if q == nil {
		if q = qs.old[b.Key]; q == nil {
			q = &borrowQueue{lenders: map[string]regionLevel{}, others: b.Capacity, heard: time.Now()}
		}
		qs.young[b.Key] = q
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bucket != b {
		q.bucket, q.shortage = b, shortage{}
	}
	return q
}
