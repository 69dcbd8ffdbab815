package round

import "time"

// departures assigns the waiters of a queue to rounds.
type departures struct {
	// Each of these is nil if there is no such round.
	joinable  *round // takes new waiters, because it is gathering or final
	latest    *round // started last
	exclusive *round // has an Exclusive plan, and has not concluded

	repayment Repayment // of the latest plan
	abandoned float64   // cost of the last waiter that gave up while its round was joinable
	arrivals  int       // waiters since a round last departed
}

// stopJoining keeps further waiters out of a round.
func (d *departures) stopJoining(r *round) {
	if d.joinable == r {
		d.joinable = nil
	}
}

func (q *queue) stopJoining(r *round) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.departures.stopJoining(r)
}

// joinLocked returns the round that takes new waiters, and starts one if necessary.
func (q *queue) joinLocked(start func(*round)) *round {
	d := &q.departures
	if d.joinable != nil {
		return d.joinable
	}

	r := &round{
		queue:   q,
		state:   gathering,
		signals: signals{planned: make(chan struct{}), concluded: make(chan struct{})},
		final:   len(q.waiters) > 0 && q.shortage.overloaded(q.bucket),
	}
	if d.latest != nil {
		r.previous = d.latest.signals
	}

	d.joinable = r
	d.latest = r
	start(r)
	return r
}

// backgroundRound returns the round for a request without a waiter: the latest, or a new one if that is over.
func (q *queue) backgroundRound(start func(*round)) *round {
	q.mu.Lock()
	defer q.mu.Unlock()

	r := q.departures.latest
	if r == nil || r.state == over {
		return q.joinLocked(start)
	}

	if r.state != gathering {
		r.missed = true
	}
	return r
}

// enterPlanning has a round depart, and returns what it needs at that moment.
func (q *queue) enterPlanning(r *round) Need {
	q.mu.Lock()
	defer q.mu.Unlock()

	r.enterLocked(planning)

	d := &q.departures
	n := Need{Ahead: r.loan.Want == 0, Repeat: r.repeat.Load(), Arrivals: d.arrivals}
	n.Tokens, n.All = q.missingLocked(r)
	n.Urgency = q.urgencyLocked(r, n.Tokens)
	d.arrivals = 0

	if !n.Waiting() {
		n.Tokens = d.abandoned // for the retry of the check that gave up
		d.abandoned = 0
		q.levels.assumeStoreIsBack()
	}
	return n
}

func (q *queue) urgencyLocked(r *round, missing float64) Urgency {
	switch {
	case missing > 0 && r.final:
		return Overloaded
	case missing > 0 && q.levels.drainsFast(q.bucket):
		return DrainsFast
	case missing > 0:
		return ChecksWait
	case q.ranShort.Load():
		return RanShort
	}
	return NeverShort
}

// notePlan applies a round's plan to the waiters and rounds that come after it.
func (q *queue) notePlan(r *round) {
	q.mu.Lock()
	defer q.mu.Unlock()

	d := &q.departures
	d.repayment = r.plan.Repayment
	if r.plan.Repayment == Exclusive {
		d.exclusive = r
	}
	if !r.plan.Final {
		return
	}

	// The round takes waiters again, until enough has refilled to be worth another round.
	r.final = true
	if d.joinable == nil {
		d.joinable = r
		time.AfterFunc(pauseOf(q.bucket), func() { q.stopJoining(r) })
	}
}

// moveWaiters gives the waiters of a round to the next one.
func (q *queue) moveWaiters(from *round, start func(*round)) {
	q.mu.Lock()
	defer q.mu.Unlock()

	for _, w := range q.waiters {
		if w.round == from {
			w.round = q.joinLocked(start)
			w.round.repeat.Store(true)
		}
	}
}

// enterOver ends a round. It reports whether a background request has missed it, and no round has started since.
func (q *queue) enterOver(r *round) (missed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()

	r.enterLocked(over)
	return r.missed && q.departures.latest == r
}

func (q *queue) isLatest(r *round) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.departures.latest == r
}

func (q *queue) exclusiveRound() *round {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.departures.exclusive
}

func (q *queue) allowsOverdrafts() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.departures.repayment != NoOverdrafts
}
