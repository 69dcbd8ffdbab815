// Package backlog decides when a check may be sent to the nodes. It bounds the checks in flight,
// and lets further ones wait in turn.
//
// A check that is not sent lets its request pass uncounted, so being busy is never a reason for that.
// There are two reasons: the nodes are silent (breaker.go), or they are too few for the traffic of
// many callers. docs/design/clients.md has the rules.
package backlog

import (
	"context"
	"errors"
	"sync"
	"time"
)

const (
	maxInFlight = 256
	minInFlight = 8
	// yieldingInFlight is the bound while checks give way.
	yieldingInFlight = 32
	// maxOrdinary and maxFlooding bound the waiting checks of each kind.
	maxOrdinary = 5000
	maxFlooding = 15_000
	// crowd is the number of waiting addresses above which the nodes may be too few.
	crowd = 100
	// restoreAfter this long without a failure, an idle backlog has all its places again.
	restoreAfter = time.Second
)

// Errors of Enter.
var (
	// ErrOverloaded says that the nodes are too few for ordinary traffic.
	ErrOverloaded = errors.New("the rate limiter is overloaded")
	// ErrRefused says that the backlog is full, and that the check's caller has filled it.
	ErrRefused = errors.New("too many requests from this client are waiting")
)

// Outcome is how a check that had a place in flight has ended.
type Outcome int

// The first three outcomes are answers of a node.
const (
	Answered Outcome = iota // with anything but the next two
	Denied
	Overloaded
	Failed // without using up its time, as on a refused connection
	TimedOut
)

// Backlog is safe for concurrent use.
type Backlog struct {
	givesWay func() bool

	mu       sync.Mutex
	inFlight int
	waiting  turns
	denials  denials
	breaker  breaker
	// withheld places are not handed out, because checks failed at withheldAt.
	withheld   float64
	withheldAt time.Time
}

// New returns a backlog that gives up on the nodes when they have been silent for timeout.
// It keeps fewer checks in flight while givesWay says so, which must not block.
func New(timeout time.Duration, givesWay func() bool) *Backlog {
	return &Backlog{givesWay: givesWay, waiting: newTurns(), breaker: breaker{timeout: timeout}}
}

// Busy reports whether checks are waiting.
func (b *Backlog) Busy() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting.size > 0
}

// Enter waits for a place in flight, which the check must then leave.
// It fails with ErrOverloaded, ErrRefused, ErrOpen or the cause of ctx.
func (b *Backlog) Enter(ctx context.Context, c Caller) error {
	w, err := b.join(c)
	if w == nil {
		return err
	}

	select {
	case err := <-w.done:
		return err
	case <-ctx.Done():
		b.mu.Lock()
		defer b.mu.Unlock()
		if len(w.done) == 0 {
			b.dropLocked(w, context.Cause(ctx))
		}
		return <-w.done
	}
}

// join returns nil if the check need not wait.
func (b *Backlog) join(c Caller) (*waiter, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if !b.breaker.allow(b.inFlight) {
		return nil, ErrOpen
	}
	if b.inFlight == 0 && b.withheld > 0 && time.Since(b.withheldAt) >= restoreAfter {
		b.withheld = 0
	}
	if b.waiting.size == 0 && b.inFlight < b.placesLocked() {
		b.inFlight++
		return nil, nil
	}

	w := b.waiting.add(c)
	switch {
	case w.flooding && b.waiting.flooding > maxFlooding:
		b.makeRoomLocked(w, ErrRefused)
	case !w.flooding && b.waiting.size-b.waiting.flooding > maxOrdinary:
		b.makeRoomLocked(w, ErrOverloaded)
	}
	return w, nil
}

// makeRoomLocked refuses a check of a caller who was just denied, or else drops the newcomer.
func (b *Backlog) makeRoomLocked(newcomer *waiter, cause error) {
	if denied := b.denials.newest(&b.waiting); denied != nil {
		b.dropLocked(denied, ErrRefused)
		return
	}
	b.dropLocked(newcomer, cause)
}

func (b *Backlog) dropLocked(w *waiter, cause error) {
	b.waiting.remove(w)
	w.done <- cause
}

// Leave frees a check's place.
func (b *Backlog) Leave(c Caller, o Outcome) {
	b.mu.Lock()
	defer b.mu.Unlock()

	b.inFlight--
	b.adaptLocked(o)

	switch {
	case o <= Overloaded:
		b.breaker.answered()
		b.denials.record(&b.waiting, c, o == Denied)
		b.shedOverdueLocked()
	case b.breaker.failed():
		for b.waiting.size > 0 {
			b.waiting.next().done <- ErrOpen
		}
	case o == TimedOut && b.inFlight > 0:
		return // a check that has waited must not start a second timeout on a hung node
	}

	for b.waiting.size > 0 && b.inFlight < b.placesLocked() {
		b.inFlight++
		b.waiting.next().done <- nil
	}
}

// shedOverdueLocked fails the next check of each address that has had no turn for a whole timeout, although nodes answer.
// That takes a crowd of addresses: a few would be late only because this process is busy.
func (b *Backlog) shedOverdueLocked() {
	for len(b.waiting.order) > crowd {
		if w, since := b.waiting.peek(); w.flooding || time.Since(since) < b.breaker.timeout {
			return
		}
		b.waiting.next().done <- ErrOverloaded
	}
}

func (b *Backlog) placesLocked() int {
	places := maxInFlight - int(b.withheld)
	if b.givesWay() {
		return min(places, yieldingInFlight)
	}
	return places
}

// adaptLocked halves the places over a round of checks that were too many, and adds one for a round of decisions.
// Otherwise many processes together could send a node so much that it answers nothing in time.
func (b *Backlog) adaptLocked(o Outcome) {
	switch {
	case o == Answered || o == Denied:
		b.withheld = max(0, b.withheld-1/float64(b.placesLocked()))
	case o != Failed && b.inFlight >= minInFlight: // a timeout among a few checks says nothing about the load
		b.withheld = min(maxInFlight-minInFlight, b.withheld+0.5)
		b.withheldAt = time.Now()
	}
}
