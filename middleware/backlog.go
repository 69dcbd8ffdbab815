package middleware

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/failsafe-go/failsafe-go/circuitbreaker"
)

const (
	maxInFlight = 256
	minInFlight = 8
	maxWaiting  = 5000
	// restoreAfter this long without a failure, an idle backlog has all its places again.
	restoreAfter = time.Second
	// deniedFor is how long after a denial a full backlog may refuse a caller's requests.
	deniedFor = time.Second
	// denialsInARow make a whole address count as denied, whatever API keys it sends.
	denialsInARow = 10
)

// errRefused says that the backlog is full, and that the check's caller was just denied.
var errRefused = errors.New("too many requests from this client are waiting")

// outcome is how a check that had a place in flight ended.
type outcome int

const (
	answered outcome = iota // with anything but a denial
	denied
	overloaded // the node said so
	unanswered
	breakerOpen
)

// backlog bounds the checks in flight, and lets further ones wait. See docs/design/clients.md.
type backlog struct {
	mu       sync.Mutex
	inFlight int
	waiting  turns
	// withheld places are not handed out, because checks failed at withheldAt.
	withheld   float64
	withheldAt time.Time
	// expiry is nil unless a call of expire is pending.
	expiry *time.Timer

	deniedKey, deniedAddress longestDenied
}

// longestDenied tracks the longest queue among the callers who were just denied.
type longestDenied struct {
	caller
	until time.Time
}

func (d *longestDenied) offer(c caller, count func(caller) int) {
	if count(c) >= d.length(count) {
		*d = longestDenied{c, time.Now().Add(deniedFor)}
	}
}

// length counts the queue's checks, as long as the denial is recent.
func (d *longestDenied) length(count func(caller) int) int {
	if time.Now().After(d.until) {
		return 0
	}
	return count(d.caller)
}

// enter waits for a place in flight, which the check must then leave.
// It fails with ErrOverloaded, errRefused, circuitbreaker.ErrOpen or the cause of ctx.
func (b *backlog) enter(ctx context.Context, c caller) error {
	b.mu.Lock()
	if b.inFlight == 0 && time.Since(b.withheldAt) >= restoreAfter {
		b.withheld = 0
	}
	if b.waiting.size == 0 && b.inFlight < b.places() {
		b.inFlight++
		b.mu.Unlock()
		return nil
	}
	w := &waiter{c, make(chan error, 1)}
	b.waiting.add(w)
	if b.waiting.size > maxWaiting {
		b.drop(b.excess(w))
	}
	if b.expiry == nil {
		b.expiry = time.AfterFunc(timeout, b.expire)
	}
	b.mu.Unlock()

	select {
	case err := <-w.done:
		return err
	case <-ctx.Done():
		b.mu.Lock()
		defer b.mu.Unlock()
		if len(w.done) == 0 {
			b.drop(w, context.Cause(ctx))
		}
		return <-w.done
	}
}

// excess chooses the check that a full backlog drops, and its error.
func (b *backlog) excess(newcomer *waiter) (*waiter, error) {
	ofKey := b.deniedKey.length(b.waiting.ofKey)
	ofAddress := b.deniedAddress.length(b.waiting.ofAddress)
	address := b.deniedAddress.address
	switch {
	case ofKey > 0 && (ofKey >= ofAddress || b.deniedKey.address == address):
		return last(b.waiting.checks[b.deniedKey.caller]), errRefused
	case ofAddress > 0:
		key := last(b.waiting.addresses[address].order)
		return last(b.waiting.checks[caller{address, key}]), errRefused
	}
	return newcomer, ErrOverloaded
}

func (b *backlog) drop(w *waiter, cause error) {
	b.waiting.remove(w)
	w.done <- cause
}

// expire fails the next check of each address that has had no turn for a whole timeout.
func (b *backlog) expire() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.waiting.size > 0 {
		if left := timeout - b.waiting.longestWait(); left > 0 {
			b.expiry.Reset(left)
			return
		}
		b.waiting.next().done <- ErrOverloaded
	}
	b.expiry = nil
}

// leave frees a check's place.
func (b *backlog) leave(c caller, o outcome) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.inFlight--
	b.adapt(o)
	switch o {
	case answered, denied, overloaded:
		b.recordAnswer(c, o)
	case unanswered:
		if b.inFlight > 0 { // a check that has waited must not start a second timeout on a hung node
			return
		}
	case breakerOpen:
		for b.waiting.size > 0 {
			b.waiting.next().done <- circuitbreaker.ErrOpen
		}
	}
	for b.waiting.size > 0 && b.inFlight < b.places() {
		b.inFlight++
		b.waiting.next().done <- nil
	}
}

func (b *backlog) places() int { return maxInFlight - int(b.withheld) }

// adapt halves the places over a round of failed checks, and adds one for a round of answers.
// Otherwise many processes together could send a node so much that it answers nothing in time.
func (b *backlog) adapt(o outcome) {
	switch {
	case o == answered || o == denied:
		b.withheld = max(0, b.withheld-1/float64(b.places()))
	case b.inFlight >= minInFlight: // a failure among a few checks says nothing about the load
		b.withheld = min(maxInFlight-minInFlight, b.withheld+0.5)
		b.withheldAt = time.Now()
	}
}

func (b *backlog) recordAnswer(c caller, o outcome) {
	a := b.waiting.addresses[c.address]
	if a == nil {
		return
	}
	if o != denied {
		a.denials = 0
		return
	}
	if b.waiting.ofKey(c) > 0 {
		b.deniedKey.offer(c, b.waiting.ofKey)
	}
	a.denials++
	if a.denials >= denialsInARow {
		b.deniedAddress.offer(c, b.waiting.ofAddress)
	}
}
