package round

import (
	"time"

	"github.com/weirhq/weir/regional/internal/memstore"
)

const (
	// maxDenialAge bounds how long a region denies from memory, so that a wrong denial does not last.
	maxDenialAge = 500 * time.Millisecond
	// recentShortage is how long a subject counts as being at its limit, whatever has refilled.
	recentShortage = 2 * time.Second
)

// shortage remembers the last round that found too little, so that the next checks
// are denied without a round. The zero value denies nothing.
type shortage struct {
	outcome outcome // exhausted or inconclusive

	// found is the tokens in all regions, counted at some time between asked and answered.
	// Only the node that ran the round knows asked.
	found           float64
	asked, answered time.Time

	// Costs of at least pausedCost are denied until pausedUntil, whatever has refilled.
	pausedCost  float64
	pausedUntil time.Time
}

// pauseOf returns the time between the rounds of an overloaded bucket, in which a tenth
// of its capacity refills. Without a pause, each token would cost a round.
func pauseOf(b Bucket) time.Duration {
	return min(maxDenialAge, memstore.RefillTime(b.Capacity/b.Refill/10))
}

// overloaded reports whether the bucket's rounds are paused, or were so less than a pause ago.
func (s *shortage) overloaded(b Bucket) bool {
	return time.Since(s.pausedUntil) < pauseOf(b)
}

func (s *shortage) recent() bool { return time.Since(s.answered) < recentShortage }

// denial returns the answer for a cost. Its Wait is 0 once that cost is worth a new round.
func (s *shortage) denial(b Bucket, cost float64) Borrowed {
	if s.answered.IsZero() {
		return Borrowed{}
	}

	age := time.Since(s.answered)
	answer := Borrowed{Exhausted: s.outcome == exhausted, Others: s.found + age.Seconds()*b.Refill}

	if !s.asked.IsZero() && cost > s.found+epsilon {
		refilled := s.asked.Add(memstore.RefillTime((cost - s.found) / b.Refill))
		answer.Wait = max(0, min(time.Until(refilled), maxDenialAge-age))
	}
	if cost >= s.pausedCost && !s.pausedUntil.IsZero() {
		answer.Wait = max(answer.Wait, time.Until(s.pausedUntil))
	}
	return answer
}

// noteShortageLocked remembers that a round has denied some waiters.
func (q *queue) noteShortageLocked(r *round, o outcome, denied int) {
	s := &q.shortage
	s.outcome = o
	s.found = q.levels.lessDebts(q.pool)
	s.asked = r.departed
	s.answered = time.Now()

	// Retries that merely come early get no tokens, so they start no pause, which would move their advised time.
	overloaded := q.served && denied+len(q.waiters) > 1
	if overloaded {
		s.pausedCost = q.pool + 2*epsilon
		s.pausedUntil = s.answered.Add(pauseOf(q.bucket))
	}
	q.served = false
}

// learn caches the answer of the node that borrows for the bucket.
func (q *queue) learn(cost float64, answer Borrowed) {
	q.mu.Lock()
	defer q.mu.Unlock()

	now := time.Now()
	q.levels.heardAt = now
	if !answer.Exhausted && answer.Wait <= 0 {
		q.levels.others = answer.Others
		return
	}

	q.levels.others = min(0, answer.Others)
	q.shortage = shortage{
		outcome:     inconclusive,
		found:       answer.Others,
		answered:    now,
		pausedCost:  cost,
		pausedUntil: now.Add(answer.Wait),
	}
	if answer.Exhausted {
		q.shortage.outcome = exhausted
	}
}

// cachedDenial denies a cost that cannot have refilled since the last shortage.
func (q *queue) cachedDenial(cost float64) (answer Borrowed, denied bool) {
	q.mu.Lock()
	defer q.mu.Unlock()

	answer = q.shortage.denial(q.bucket, cost)
	return answer, cost > 0 && answer.Wait > 0
}

func (q *queue) isExhausted(cost float64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	answer := q.shortage.denial(q.bucket, cost)
	return answer.Exhausted && (answer.Others < cost || q.shortage.recent())
}

func (q *queue) pause() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return pauseOf(q.bucket)
}
