package round

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// queue holds the waiters of one key and the tokens fetched for them. On nodes that do not
// borrow for the key, it only caches the answers of the node that does. Only this file changes held.
type queue struct {
	inBackground atomic.Bool // this node has a request without a check in flight
	overdrawn    atomic.Bool // a check has left a debt since that request was sent
	retrying     atomic.Bool // such a request was refused, and will be repeated
	repays       atomic.Bool // Plan.Repays of the last round
	ranShort     atomic.Bool // a check has lacked tokens; borrowing ahead also creates a queue

	mu         sync.Mutex
	bucket     Bucket
	waiters    []*waiter // in order of arrival
	held       float64   // fetched tokens that no waiter has received
	deniedCost float64   // largest cost denied since the surplus was last taken
	granted    bool      // a waiter was granted since the last denial
	// moves holds a channel for each call that has tokens on their way between held and this region's copy.
	moves  []chan struct{}
	demand demand
	departures
	findings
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
	q.arrivals++
	q.ranShort.Store(true)
	q.serveLocked()
	if len(q.waiters) > 0 {
		w.round = q.gatherLocked(start)
	}
	return w
}

// abandon denies a waiter that has run out of time, unless it has its result.
func (q *queue) abandon(w *waiter) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := slices.Index(q.waiters, w); i >= 0 {
		q.waiters = slices.Delete(q.waiters, i, i+1)
		if w.round == q.gathering {
			q.abandoned = w.cost
		}
		w.result <- Borrowed{Others: q.elsewhereLocked(q.own.Share)}
		q.serveLocked()
	}
}

// beginMove notes a call to this region's copy until end is called.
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

// awaitMoves waits for the calls that have begun. The store's deadline bounds them.
func (q *queue) awaitMoves() {
	q.mu.Lock()
	moves := slices.Clone(q.moves)
	q.mu.Unlock()
	for _, done := range moves {
		<-done
	}
}

// missing returns what the waiters of one round lack, and those of all rounds. Held tokens count for the earliest waiter.
func (q *queue) missing(r *round) (tokens, all float64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, w := range q.waiters {
		lacks := w.cost
		if i == 0 {
			lacks -= q.held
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
	q.noteOwn(g)
	q.holdLocked(g)
}

// receiveLent hands a grant of another region to the waiters.
func (q *queue) receiveLent(g Grant) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.noteLender(g)
	q.holdLocked(g)
}

func (q *queue) holdLocked(g Grant) {
	q.held += g.Tokens
	q.serveLocked()
	if len(q.waiters) == 0 && g.Tokens > 0 {
		q.shortage.found = max(q.shortage.found, q.held) // late tokens
	}
}

// serveLocked grants waiters in their order, as far as the held tokens go.
func (q *queue) serveLocked() {
	for len(q.waiters) > 0 && q.grantLocked(q.waiters[0]) {
		q.waiters = q.waiters[1:]
	}
}

// grantLocked gives a waiter its cost, if that much is held.
func (q *queue) grantLocked(w *waiter) bool {
	if w.cost > q.held+epsilon {
		return false
	}
	q.held, q.granted = q.held-w.cost, true
	w.result <- Borrowed{Granted: true, Others: q.others}
	return true
}

// deny ends a round that found too little. Its waiters are granted if they fit, and denied otherwise.
func (q *queue) deny(r *round, asked time.Time, complete bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	var losers []*waiter
	q.waiters = slices.DeleteFunc(q.waiters, func(w *waiter) bool {
		if w.round == r && !q.grantLocked(w) {
			losers = append(losers, w)
		}
		return w.round == r
	})
	q.serveLocked()
	if len(losers) == 0 {
		return
	}
	// A retry that is merely early grants nothing, and so does not move the advised time.
	overloaded := q.granted && len(losers)+len(q.waiters) > 1
	q.noteShortageLocked(asked, complete, overloaded)
	q.granted = false
	for _, w := range losers {
		q.deniedCost = max(q.deniedCost, w.cost)
		w.result <- q.denialLocked(w.cost)
	}
}

// deniedSurplus returns the largest cost that the surplus was too small for.
func (q *queue) deniedSurplus() (cost float64, denied bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.deniedCost, q.deniedCost > 0 && q.held >= epsilon && len(q.waiters) == 0
}

// takeSurplus removes the held tokens, unless a check waits for them.
func (q *queue) takeSurplus() (s Surplus, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiters) > 0 {
		return Surplus{}, false
	}
	return q.takeHeldLocked()
}

// takeHeld removes the held tokens although a check waits for them, unless they are less than one.
func (q *queue) takeHeld() (s Surplus, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.held < 1 {
		return Surplus{}, false
	}
	q.deniedCost = 0
	return q.takeHeldLocked()
}

func (q *queue) takeHeldLocked() (s Surplus, ok bool) {
	s = Surplus{Tokens: q.held, DeniedCost: q.deniedCost, Own: q.own}
	q.held, q.deniedCost = 0, 0
	if s.Tokens < epsilon {
		return Surplus{}, false
	}
	for _, lender := range slices.Sorted(maps.Keys(q.lenders)) {
		s.Lenders = append(s.Lenders, q.lenders[lender])
	}
	return s, true
}

// putBack undoes takeSurplus for tokens that were not placed.
func (q *queue) putBack(tokens float64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.held += tokens
	q.serveLocked()
}

// forget drops what the queue knows about the bucket's level.
func (q *queue) forget(reset bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.shortage = shortage{}
	if reset {
		q.held, q.others = 0, q.bucket.Capacity
	}
}
