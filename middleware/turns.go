package middleware

import (
	"slices"
	"time"
)

// caller is the origin of a check.
type caller struct{ address, key string }

// waiter is a check that waits for a place in flight.
type waiter struct {
	caller
	// done receives nil with a place, or else the reason why the check is not sent.
	done chan error
}

// turns orders waiting checks. Addresses take turns, because API keys can be invented.
// Within an address the API keys take turns, because a proxy may hide the addresses.
type turns struct {
	order     []string // addresses, the next first
	addresses map[string]*addressQueue
	checks    map[caller][]*waiter // the oldest first
	size      int
}

// addressQueue exists while an address has waiting checks.
type addressQueue struct {
	order []string // API keys, the next first
	size  int
	// since is when the address went to the back of the order.
	since time.Time
	// denials counts its latest answers that were denials in a row.
	denials int
}

func newTurns() turns {
	return turns{addresses: map[string]*addressQueue{}, checks: map[caller][]*waiter{}}
}

func (t *turns) add(w *waiter) {
	a := t.addresses[w.address]
	if a == nil {
		a = &addressQueue{since: time.Now()}
		t.addresses[w.address] = a
		t.order = append(t.order, w.address)
	}
	if t.ofKey(w.caller) == 0 {
		a.order = append(a.order, w.key)
	}
	t.checks[w.caller] = append(t.checks[w.caller], w)
	a.size++
	t.size++
}

// next removes the check whose turn it is. There must be one.
func (t *turns) next() *waiter {
	address := t.order[0]
	a := t.addresses[address]
	w := t.checks[caller{address, a.order[0]}][0]
	t.remove(w)
	if t.ofKey(w.caller) > 0 {
		a.order = append(a.order[1:], w.key)
	}
	if a.size > 0 {
		t.order = append(t.order[1:], address)
		a.since = time.Now()
	}
	return w
}

// remove takes out a check that is waiting.
func (t *turns) remove(w *waiter) {
	a := t.addresses[w.address]
	t.checks[w.caller] = without(t.checks[w.caller], w)
	a.size--
	t.size--
	if t.ofKey(w.caller) == 0 {
		delete(t.checks, w.caller)
		a.order = without(a.order, w.key)
	}
	if a.size == 0 {
		delete(t.addresses, w.address)
		t.order = without(t.order, w.address)
	}
}

// longestWait returns how long the next address has waited for its turn. There must be one.
func (t *turns) longestWait() time.Duration { return time.Since(t.addresses[t.order[0]].since) }

// ofKey counts the waiting checks of a caller.
func (t *turns) ofKey(c caller) int { return len(t.checks[c]) }

// ofAddress counts the waiting checks of a caller's whole address.
func (t *turns) ofAddress(c caller) int {
	if a := t.addresses[c.address]; a != nil {
		return a.size
	}
	return 0
}

func without[T comparable](s []T, element T) []T {
	i := slices.Index(s, element)
	if i == 0 { // the usual case needs no copy
		return s[1:]
	}
	return slices.Delete(s, i, i+1)
}

func last[T any](s []T) T { return s[len(s)-1] }
