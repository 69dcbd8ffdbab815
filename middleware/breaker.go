package middleware

import (
	"sync"
	"time"
)

const (
	// breakerFailures in a row open the circuit breaker.
	breakerFailures = 5
	// trialDelay is the time from the opening, or from a failed trial check, to the next trial.
	trialDelay = 200 * time.Millisecond
	// staleAfter this long without a check, earlier failures say nothing about the node.
	staleAfter = time.Second
)

// breaker is a circuit breaker that does not stay open through an idle period.
// Otherwise the next burst would pass unchecked beside the one trial check.
type breaker struct {
	mu       sync.Mutex
	failures int
	// These two apply while it is open.
	nextTrial, lastUsed time.Time
}

// allow reports whether a check may be sent. If so, call succeeded or failed afterwards.
func (b *breaker) allow() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failures < breakerFailures {
		return true
	}

	now := time.Now()
	idle := now.Sub(b.lastUsed)
	b.lastUsed = now
	switch {
	case idle >= staleAfter:
		b.failures = breakerFailures - 1 // the next failure opens it again
	case now.Before(b.nextTrial):
		return false
	default:
		b.nextTrial = now.Add(timeout + trialDelay) // or earlier, if this trial fails earlier
	}
	return true
}

func (b *breaker) succeeded() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failures = 0
}

func (b *breaker) failed() outcome {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.failures++
	if b.failures < breakerFailures {
		return unanswered
	}

	b.lastUsed = time.Now()
	trial := b.lastUsed.Add(trialDelay)
	if b.failures == breakerFailures || trial.Before(b.nextTrial) { // checks that were still in flight postpone nothing
		b.nextTrial = trial
	}
	return breakerOpen
}
