package backlog

import (
	"time"

	"github.com/failsafe-go/failsafe-go/circuitbreaker"
)

// ErrOpen says that no node has answered for a whole timeout, so the check was not sent.
var ErrOpen = circuitbreaker.ErrOpen

const (
	// breakerFailures in a row open the circuit breaker, if no node has answered for the timeout.
	breakerFailures = 5
	// trialDelay is the time from the opening, or from a failed trial check, to the next trial.
	trialDelay = 200 * time.Millisecond
	// trialInterval is the longest time between two trials, however long they hang.
	trialInterval = 600 * time.Millisecond
	// staleAfter this long without a check, earlier failures say nothing about the nodes.
	staleAfter = time.Second
)

// breaker is a circuit breaker that spares requests the wait for silent nodes. It does not stay open
// through an idle period, or the next burst would pass unchecked beside the one trial check.
type breaker struct {
	timeout time.Duration

	failures int
	// silentSince is the time of the last answer, or of the first check after a pause.
	silentSince time.Time
	lastUsed    time.Time
	// nextTrial is zero unless the breaker is open.
	nextTrial time.Time
}

// allow reports whether a check may be sent.
func (b *breaker) allow(inFlight int) bool {
	now := time.Now()
	stale := now.Sub(b.lastUsed) >= staleAfter
	b.lastUsed = now

	if inFlight == 0 && (stale || b.failures == 0) {
		b.silentSince = now
	}
	switch {
	case stale:
		b.nextTrial = time.Time{}
	case b.nextTrial.IsZero():
	case now.Before(b.nextTrial):
		return false
	default:
		b.nextTrial = now.Add(trialInterval)
	}
	return true
}

func (b *breaker) answered() {
	b.failures = 0
	b.silentSince = time.Now()
	b.nextTrial = time.Time{}
}

// failed counts a check without an answer, and reports whether the breaker is open.
func (b *breaker) failed() (open bool) {
	b.failures++
	b.lastUsed = time.Now()
	if b.failures < breakerFailures || b.lastUsed.Sub(b.silentSince) < b.timeout {
		return false
	}

	trial := b.lastUsed.Add(trialDelay)
	if b.nextTrial.IsZero() || trial.Before(b.nextTrial) { // checks that were still in flight postpone nothing
		b.nextTrial = trial
	}
	return true
}
