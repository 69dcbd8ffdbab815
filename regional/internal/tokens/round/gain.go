package round

import (
	"context"
	"sync"
)

// agreements counts the lenders that have agreed to this region's claim to become the bucket's home.
type agreements struct {
	mu    sync.Mutex
	count int
	// late sums their tokens that came too late for the pool. A lender that agrees stops
	// refilling, so these tokens were not replaced, and the new home may have them.
	late float64
}

func (a *agreements) add(late float64) (count int) {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.count++
	a.late += late
	return a.count
}

// gain makes this region's copy the whole bucket, after the last agreement. Such a copy denies without
// borrowing, so the same call deposits the surplus, or withdraws what the waiters of all rounds lack.
func (r *round) gain(ctx context.Context) {
	endMove := r.queue.beginMove()
	defer endMove()

	surplus, _ := r.queue.takeSurplus()
	_, lacking := r.queue.missing(r)

	own := r.plan.Gain(ctx, surplus.Tokens+r.agreements.late, lacking)
	if !own.Whole { // the claim has failed after all, so the late tokens are dropped
		own.Tokens = max(0, own.Tokens-r.agreements.late)
	}

	r.whole.Store(own.Whole)
	r.queue.receiveOwn(own)
}
