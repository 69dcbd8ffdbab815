package middleware

import (
	"sync"
	"time"
)

// Checks that may be in flight: at first, and at the least and the most.
const (
	firstWindow = 256
	leastWindow = 5
	mostWindow  = 1000
)

// recoverAfter this long without halving, a window is at least firstWindow again. It grows only
// while it is in use, so light traffic would leave it too small for the next burst.
const recoverAfter = 2 * time.Second

// outcome is what a check shows about the load on a node.
type outcome int

const (
	answered outcome = iota
	unanswered
	overloaded // the node said so
)

// window bounds the checks in flight, as TCP does with packets: it grows while the node
// answers, and halves under overload. A check that finds no room costs the node nothing.
type window struct {
	mu             sync.Mutex
	size, inFlight float64
	halved         time.Time
}

func (w *window) enter() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.size < firstWindow && time.Since(w.halved) >= recoverAfter {
		w.size = firstWindow
	}
	if w.inFlight >= w.size {
		return false
	}
	w.inFlight++
	return true
}

// leave ends a check that was sent at a time.
func (w *window) leave(sent time.Time, o outcome) {
	w.mu.Lock()
	defer w.mu.Unlock()
	inUse := w.inFlight > w.size/2 // otherwise neither an answer nor a timeout says anything about the size
	switch {
	case o == answered && inUse:
		w.size = min(w.size+1/w.size, mostWindow)
	case !sent.After(w.halved): // sent under the previous size
	case o == overloaded, o == unanswered && inUse:
		w.size, w.halved = max(w.size/2, leastWindow), time.Now()
	}
	w.inFlight--
}
