package tokens

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/regional/internal/memstore"
)

const (
	// maxDenialAge bounds how long a region denies from memory, so that a wrong denial does not last.
	maxDenialAge = 500 * time.Millisecond
	// A key drains fast when it spends borrowed tokens within fastDrainTime, at over fastDrainRate times its refill.
	fastDrainTime = 250 * time.Millisecond
	fastDrainRate = 8
)

// borrowQueue holds the short checks of one key and the tokens borrowed for them. On nodes
// that do not borrow for the key, it only caches the answers of the node that does.
type borrowQueue struct {
	borrowingAhead atomic.Bool
	ranShort       atomic.Bool // a check has waited; a claim also creates a queue
	storeDown      atomic.Bool // at the last withdrawal from this region's part

	mu      sync.Mutex
	bucket  Bucket
	waiters []*waiter // in order of arrival
	held    float64   // borrowed tokens that no waiter has received
	// gathering is the round that new waiters join, and latest the one that started last.
	gathering, latest *round
	abandoned         float64 // costs of waiters that ran out of time before their round left
	arrivals          int     // waiters since a round last left
	deniedCost        float64 // largest cost denied since the surplus was last placed
	granted           bool    // a waiter was granted since the last denial

	lenders  map[string]regionLevel // the last reply of each other region
	others   float64                // their tokens at the time heard
	heard    time.Time
	ownDebt  float64 // level of this region's part, if negative
	shortage shortage
}

// waiter is a check that waits for tokens.
type waiter struct {
	cost   float64
	round  *round
	result chan Borrowed
}

// shortage is the finding that all regions together had too little.
type shortage struct {
	// found tokens, counted at some time between asked and answered.
	found           float64
	asked, answered time.Time
	// complete is false when a region did not answer, and may have more.
	complete bool
	// Costs of at least pausedCost are denied until pausedUntil, whatever has refilled.
	pausedCost  float64
	pausedUntil time.Time
}

// cachedDenial denies a cost that cannot have refilled since the last shortage.
func (q *borrowQueue) cachedDenial(cost float64) (b Borrowed, denied bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	b = q.denialLocked(cost)
	return b, cost > 0 && b.Wait > 0
}

func (q *borrowQueue) denialLocked(cost float64) Borrowed {
	s := &q.shortage
	if s.answered.IsZero() {
		return Borrowed{}
	}
	b := Borrowed{Exhausted: s.complete, Others: s.found + time.Since(s.answered).Seconds()*q.bucket.Refill}
	if !s.asked.IsZero() && cost > s.found+epsilon {
		refilled := s.asked.Add(memstore.RefillTime((cost - s.found) / q.bucket.Refill))
		b.Wait = max(0, min(time.Until(refilled), maxDenialAge-time.Since(s.answered)))
	}
	if cost >= s.pausedCost && !s.pausedUntil.IsZero() {
		b.Wait = max(b.Wait, time.Until(s.pausedUntil))
	}
	return b
}

// learn caches the answer of the node that borrows for the key.
func (q *borrowQueue) learn(cost float64, b Borrowed) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.others, q.heard = b.Others, time.Now()
	if b.Exhausted || b.Wait > 0 {
		q.others = min(0, b.Others)
		q.shortage = shortage{found: b.Others, complete: b.Exhausted, answered: q.heard, pausedCost: cost, pausedUntil: q.heard.Add(b.Wait)}
	}
}

// forget drops what the queue knows about the bucket's level.
func (q *borrowQueue) forget(n Notice) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.shortage = shortage{}
	if n.Reset {
		q.held, q.others = 0, q.bucket.Capacity
	}
}

// elsewhere estimates the tokens outside this region, which holds the given share.
func (q *borrowQueue) elsewhere(share float64) float64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return min((1-share)*q.bucket.Capacity, q.others+time.Since(q.heard).Seconds()*(1-share)*q.bucket.Refill)
}

func (q *borrowQueue) answer(granted bool) Borrowed {
	q.mu.Lock()
	defer q.mu.Unlock()
	return Borrowed{Granted: granted, Others: q.others}
}

// add queues a waiter. start is called, with the queue locked, if it needs a new round.
func (q *borrowQueue) add(cost float64, start func(*round)) *waiter {
	q.mu.Lock()
	defer q.mu.Unlock()
	c := &waiter{cost: cost, result: make(chan Borrowed, 1)}
	q.waiters = append(q.waiters, c)
	q.arrivals++
	q.ranShort.Store(true)
	if q.grantLocked(); len(q.waiters) > 0 {
		c.round = q.gatherLocked(start)
	}
	return c
}

func (q *borrowQueue) gatherLocked(start func(*round)) *round {
	if q.gathering == nil {
		q.gathering = &round{done: make(chan struct{}), final: len(q.waiters) > 0 && time.Since(q.shortage.pausedUntil) < q.pauseLocked()}
		if q.latest != nil {
			q.gathering.previous = q.latest.done
		}
		q.latest = q.gathering
		start(q.gathering)
	}
	return q.gathering
}

// anyRound returns the round in flight, or starts one.
func (q *borrowQueue) anyRound(start func(*round)) *round {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.latest != nil {
		select {
		case <-q.latest.done:
		default:
			return q.latest
		}
	}
	return q.gatherLocked(start)
}

// depart closes a round to further waiters, unless it is final.
func (q *borrowQueue) depart(r *round) {
	if !r.final {
		q.arrive(r)
	}
}

// makeFinal opens a departed round to further waiters, until enough has refilled to be worth another round.
func (q *borrowQueue) makeFinal(r *round) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if r.final = true; q.gathering == nil {
		q.gathering = r
		time.AfterFunc(q.pauseLocked(), func() { q.arrive(r) })
	}
}

// arrive closes a round to further waiters.
func (q *borrowQueue) arrive(r *round) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gathering == r {
		q.gathering = nil
	}
}

// abandon denies a waiter that has run out of time, unless it has its result.
func (q *borrowQueue) abandon(c *waiter) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := slices.Index(q.waiters, c); i >= 0 {
		q.waiters = slices.Delete(q.waiters, i, i+1)
		if c.round == q.gathering {
			q.abandoned = c.cost
		}
		c.result <- Borrowed{Others: q.others}
		q.grantLocked()
	}
}

func (q *borrowQueue) takeAbandoned() (cost float64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	cost, q.abandoned = q.abandoned, 0
	return cost
}

func (q *borrowQueue) takeArrivals() (waiters int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	waiters, q.arrivals = q.arrivals, 0
	return waiters
}

// forgetLendersBut drops the replies from the time when the bucket was divided. That of the home stays, for the return of its tokens.
func (q *borrowQueue) forgetLendersBut(home string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	maps.DeleteFunc(q.lenders, func(region string, _ regionLevel) bool { return region != home })
}

// missing is what the waiters of one round lack. Held tokens count for the earliest waiter.
func (q *borrowQueue) missing(r *round) (tokens float64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, c := range q.waiters {
		if c.round == r {
			if tokens += c.cost; i == 0 {
				tokens -= q.held
			}
		}
	}
	return tokens
}

func (q *borrowQueue) missingInAll() float64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	tokens := -q.held
	for _, c := range q.waiters {
		tokens += c.cost
	}
	return tokens
}

// drainsFast reports whether the last borrowed tokens were spent so quickly that the
// next round should bring everything.
func (q *borrowQueue) drainsFast() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	since, borrowed := time.Since(q.heard), levels(slices.Collect(maps.Values(q.lenders))).sum().Moved
	return since < fastDrainTime && borrowed > 3+fastDrainRate*q.bucket.Refill*since.Seconds()
}

// receive hands withdrawn tokens to the waiters.
func (q *borrowQueue) receive(r regionLevel, ownRegion string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if r.region == ownRegion {
		q.ownDebt = min(0, r.Left)
		q.storeDown.Store(r.local)
	} else {
		q.lenders[r.region], q.others, q.heard = r, 0, time.Now()
		for _, lender := range q.lenders {
			q.others += lender.Left
		}
	}
	q.held += r.Moved
	q.grantLocked()
	if len(q.waiters) == 0 && r.Moved > 0 {
		q.shortage.found = max(q.shortage.found, q.held) // late tokens
	}
}

func (q *borrowQueue) hold(tokens float64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.held += tokens
	q.grantLocked()
}

func (q *borrowQueue) grantLocked() {
	for len(q.waiters) > 0 && q.waiters[0].cost <= q.held+epsilon {
		q.held, q.granted = q.held-q.waiters[0].cost, true
		q.waiters[0].result <- Borrowed{Granted: true, Others: q.others}
		q.waiters = q.waiters[1:]
	}
}

// retry moves the waiting waiters of a round to a new one.
func (q *borrowQueue) retry(r *round, start func(*round)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, c := range q.waiters {
		if c.round == r {
			c.round = q.gatherLocked(start)
			c.round.repeat.Store(true)
		}
	}
}

// deny ends a round that found too little. Its waiters are granted if they fit, and denied otherwise.
func (q *borrowQueue) deny(r *round, asked time.Time, complete bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	var losers []*waiter
	q.waiters = slices.DeleteFunc(q.waiters, func(c *waiter) bool {
		if c.round == r && c.cost <= q.held+epsilon {
			q.held, q.granted = q.held-c.cost, true
			c.result <- Borrowed{Granted: true, Others: q.others}
		} else if c.round == r {
			losers = append(losers, c)
		}
		return c.round == r
	})
	if q.grantLocked(); len(losers) == 0 {
		return
	}
	s := &q.shortage
	s.complete = complete
	overloaded := q.granted && len(losers)+len(q.waiters) > 1
	s.found, s.asked, s.answered, q.granted = q.held+q.ownDebt, asked, time.Now(), false
	for _, lender := range q.lenders {
		s.found += min(0, lender.Left)
	}
	// Under overload each token would cost a round, so the region pauses for a tenth of the refill
	// time. A retry that is merely early grants nothing, and so does not move the advised time.
	if overloaded {
		s.pausedCost = q.held + 2*epsilon
		s.pausedUntil = s.answered.Add(q.pauseLocked())
	}
	for _, c := range losers {
		q.deniedCost = max(q.deniedCost, c.cost)
		c.result <- q.denialLocked(c.cost)
	}
}

func (q *borrowQueue) pauseLocked() time.Duration {
	return min(maxDenialAge, memstore.RefillTime(q.bucket.Capacity/q.bucket.Refill/10))
}

// takeSurplus removes the held tokens unless a waiter waits for them.
func (q *borrowQueue) takeSurplus() (tokens, deniedCost float64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiters) == 0 {
		tokens, deniedCost, q.held, q.deniedCost = q.held, q.deniedCost, 0, 0
	}
	return tokens, deniedCost
}

// lastLevels returns the other regions' parts as they last answered.
func (q *borrowQueue) lastLevels() levels {
	q.mu.Lock()
	defer q.mu.Unlock()
	return levels(slices.Collect(maps.Values(q.lenders))).answered()
}
