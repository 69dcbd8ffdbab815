package round

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// queue has the waiters of one bucket, and the tokens fetched for them. On nodes that
// do not borrow for the bucket, it only caches the answers of the node that does.
type queue struct {
	ranShort atomic.Bool // a check has lacked tokens; borrowing ahead also creates a queue
	retrying atomic.Bool // a request to repay was refused, and a timer will repeat it

	mu         sync.Mutex // guards all that follows
	bucket     Bucket
	waiters    []*waiter // in order of arrival
	pool       float64   // fetched tokens that no waiter has received; only this file changes it
	deniedCost float64   // largest cost denied since the pool was last emptied
	served     bool      // a waiter has received its cost since the last shortage
	poolSpent  bool      // a waiter has received its cost since the last Surplus
	// moves has a channel for each call that has tokens on their way between the pool and this region's copy.
	moves []chan struct{}

	departures departures
	levels     levels
	shortage   shortage
	demand     demand
	background backgroundState
}

// waiter is a check that waits for tokens.
type waiter struct {
	cost   float64
	round  *round
	result chan Borrowed
}

// add queues a waiter. start is called, with the queue locked, if it needs a new round.
func (q *queue) add(cost float64, start func(*round)) *waiter {
	q.mu.Lock()
	defer q.mu.Unlock()

	w := &waiter{cost: cost, result: make(chan Borrowed, 1)}
	q.waiters = append(q.waiters, w)
	q.departures.arrivals++
	q.ranShort.Store(true)

	q.serveLocked()
	if len(q.waiters) > 0 {
		w.round = q.joinLocked(start)
	}
	return w
}

// abandon denies a waiter that has run out of time, unless it has its result.
func (q *queue) abandon(w *waiter) {
	q.mu.Lock()
	defer q.mu.Unlock()

	i := slices.Index(q.waiters, w)
	if i < 0 {
		return
	}

	q.waiters = slices.Delete(q.waiters, i, i+1)
	if w.round == q.departures.joinable {
		q.departures.abandoned = w.cost
	}
	w.result <- Borrowed{Others: q.levels.elsewhere(q.bucket, q.levels.own.Share)}

	q.serveLocked() // the pool may be enough for the next waiter
}

// beginMove announces a call that moves tokens between the pool and this region's copy. The caller must call end.
func (q *queue) beginMove() (end func()) {
	q.mu.Lock()
	defer q.mu.Unlock()

	done := make(chan struct{})
	q.moves = append(q.moves, done)

	return func() {
		q.mu.Lock()
		defer q.mu.Unlock()

		q.moves = slices.DeleteFunc(q.moves, func(move chan struct{}) bool { return move == done })
		close(done)
	}
}

// awaitMoves waits for the moves that have begun. The store's deadline bounds them.
func (q *queue) awaitMoves() {
	q.mu.Lock()
	moves := slices.Clone(q.moves)
	q.mu.Unlock()

	for _, done := range moves {
		<-done
	}
}

// missing returns what the waiters of one round lack, and those of all rounds.
// The pool counts for the earliest waiter.
func (q *queue) missing(r *round) (tokens, all float64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.missingLocked(r)
}

func (q *queue) missingLocked(r *round) (tokens, all float64) {
	for i, w := range q.waiters {
		lacks := w.cost
		if i == 0 {
			lacks -= q.pool
		}

		all += lacks
		if w.round == r {
			tokens += lacks
		}
	}
	return tokens, all
}

// receiveOwn hands a grant of this region's copy to the waiters.
func (q *queue) receiveOwn(g Grant) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.levels.noteOwn(g)
	q.receiveLocked(g)
}

// receiveLent hands a grant of another region to the waiters.
func (q *queue) receiveLent(g Grant) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.levels.noteLender(g)
	q.receiveLocked(g)
}

func (q *queue) receiveLocked(g Grant) {
	q.pool += g.Tokens
	q.serveLocked()

	// Tokens that arrive after their round has denied its waiters must be able to serve a retry.
	if len(q.waiters) == 0 && g.Tokens > 0 {
		q.shortage.found = max(q.shortage.found, q.pool)
	}
}

// serveLocked grants waiters in their order, as far as the pool goes.
func (q *queue) serveLocked() {
	for len(q.waiters) > 0 && q.grantLocked(q.waiters[0]) {
		q.waiters = q.waiters[1:]
	}
}

// grantLocked gives a waiter its cost, if the pool has that much.
func (q *queue) grantLocked(w *waiter) bool {
	if w.cost > q.pool+epsilon {
		return false
	}

	q.pool -= w.cost
	q.served = true
	q.poolSpent = true
	w.result <- Borrowed{Granted: true, Others: q.levels.others}
	return true
}

// deny answers the waiters of a round that found too little. Those that fit the pool are still served, out of turn.
func (q *queue) deny(r *round, o outcome) {
	q.mu.Lock()
	defer q.mu.Unlock()

	var denied []*waiter
	q.waiters = slices.DeleteFunc(q.waiters, func(w *waiter) bool {
		if w.round == r && !q.grantLocked(w) {
			denied = append(denied, w)
		}
		return w.round == r
	})

	q.serveLocked()
	if len(denied) == 0 {
		return
	}

	q.noteShortageLocked(r, o, len(denied))
	for _, w := range denied {
		q.deniedCost = max(q.deniedCost, w.cost)
		w.result <- q.shortage.denial(q.bucket, w.cost)
	}
}

// deniedSurplus returns the largest cost that the surplus was too small for.
func (q *queue) deniedSurplus() (cost float64, denied bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.deniedCost, q.deniedCost > 0 && q.pool >= epsilon && len(q.waiters) == 0
}

// takeSurplus empties the pool, unless a check waits for it.
func (q *queue) takeSurplus() (s Surplus, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()

	if len(q.waiters) > 0 {
		return Surplus{}, false
	}
	return q.takePoolLocked()
}

// takePool empties the pool even if a check waits for it, unless it has less than one token.
func (q *queue) takePool() (s Surplus, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()

	if q.pool < 1 {
		return Surplus{}, false
	}

	q.deniedCost = 0
	return q.takePoolLocked()
}

func (q *queue) takePoolLocked() (s Surplus, ok bool) {
	s = Surplus{Tokens: q.pool, DeniedCost: q.deniedCost, Own: q.levels.own}
	q.pool = 0
	q.deniedCost = 0
	if s.Tokens < epsilon {
		return Surplus{}, false
	}

	s.AfterSpending = q.poolSpent
	q.poolSpent = false
	for _, lender := range slices.Sorted(maps.Keys(q.levels.lenders)) {
		s.Lenders = append(s.Lenders, q.levels.lenders[lender])
	}
	return s, true
}

// putBack undoes takeSurplus for tokens that were not placed.
func (q *queue) putBack(tokens float64) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.pool += tokens
	q.serveLocked()
}

// forget drops the last shortage. A reset has filled the bucket, so it voids the pool too.
func (q *queue) forget(reset bool) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.shortage = shortage{}
	if reset {
		q.pool = 0
		q.levels.others = q.bucket.Capacity
	}
}
