package regional

import (
	"context"
	"sync"
	"time"
)

// replicateAfter is how long charges for other regions are collected.
const replicateAfter = 100 * time.Millisecond

// replicas holds what this node admitted under scope: replicated and has not sent yet.
type replicas struct {
	mu    sync.Mutex
	spent map[Bucket]float64 // nil while there is nothing to send
}

// replicate charges the other regions soon, or refunds them a negative cost.
// A charge that is lost on the way is admitted on top of the limit.
func (l *Limiter) replicate(b Bucket, cost float64) {
	l.replicas.mu.Lock()
	defer l.replicas.mu.Unlock()
	if l.replicas.spent == nil {
		l.replicas.spent = map[Bucket]float64{}
		l.work.Go(l.sendReplicas)
	}
	l.replicas.spent[b] += cost
}

func (l *Limiter) sendReplicas() {
	l.sleep(replicateAfter)
	l.replicas.mu.Lock()
	spent := l.replicas.spent
	l.replicas.spent = nil
	l.replicas.mu.Unlock()
	for b, cost := range spent {
		t := Transfer{Bucket: b, Op: Replicate, Amount: cost}
		if cost < 0 {
			t.Op, t.Amount = Deposit, -cost
		}
		l.work.Go(func() { l.transferAll(context.Background(), l.otherRegions(), t) })
	}
}
