package backlog

import (
	"slices"
	"time"
)

// floodFrom this many waiting checks of one address or API key, its further ones are not ordinary traffic.
const floodFrom = 250

// Caller is the origin of a check.
type Caller struct{ Address, Key string }

// waiter is a check that waits for a place in flight.
type waiter struct {
	Caller
	// flooding says that the check arrived behind floodFrom others of its address or key.
	flooding bool
	// done receives nil with a place, or else the reason why the check is not sent.
	done chan error
}

// turns orders waiting checks. Addresses take turns, because API keys can be invented.
// Within an address the API keys take turns, because a proxy may hide the addresses.
type turns struct {
	order     []string // addresses, the next first
	addresses map[string]*addressQueue
	checks    map[Caller][]*waiter // the oldest first
	// keys counts the checks of each API key, from all addresses.
	keys map[string]int

	size, flooding int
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
	return turns{addresses: map[string]*addressQueue{}, checks: map[Caller][]*waiter{}, keys: map[string]int{}}
}

func (t *turns) add(c Caller) *waiter {
	a := t.addresses[c.Address]
	if a == nil {
		a = &addressQueue{since: time.Now()}
		t.addresses[c.Address] = a
		t.order = append(t.order, c.Address)
	}
	if t.ofCaller(c) == 0 {
		a.order = append(a.order, c.Key)
	}

	w := &waiter{Caller: c, flooding: max(a.size, t.keys[c.Key]) >= floodFrom, done: make(chan error, 1)}
	t.checks[c] = append(t.checks[c], w)
	t.count(w, 1)
	return w
}

// peek returns the check whose turn it is, and since when its address has waited for that. There must be one.
func (t *turns) peek() (*waiter, time.Time) {
	address := t.order[0]
	a := t.addresses[address]
	return t.checks[Caller{address, a.order[0]}][0], a.since
}

// next removes the check whose turn it is. There must be one.
func (t *turns) next() *waiter {
	w, _ := t.peek()
	a := t.addresses[w.Address]
	t.remove(w)

	if t.ofCaller(w.Caller) > 0 {
		a.order = append(a.order[1:], w.Key)
	}
	if a.size > 0 {
		t.order = append(t.order[1:], w.Address)
		a.since = time.Now()
	}
	return w
}

// remove takes out a check that is waiting.
func (t *turns) remove(w *waiter) {
	t.checks[w.Caller] = without(t.checks[w.Caller], w)
	t.count(w, -1)

	a := t.addresses[w.Address]
	if t.ofCaller(w.Caller) == 0 {
		delete(t.checks, w.Caller)
		a.order = without(a.order, w.Key)
	}
	if a.size == 0 {
		delete(t.addresses, w.Address)
		t.order = without(t.order, w.Address)
	}
}

func (t *turns) count(w *waiter, change int) {
	t.size += change
	t.addresses[w.Address].size += change
	if w.flooding {
		t.flooding += change
	}

	t.keys[w.Key] += change
	if w.Key == "" || t.keys[w.Key] == 0 { // callers without a key have nothing in common
		delete(t.keys, w.Key)
	}
}

// ofCaller counts the waiting checks of a caller.
func (t *turns) ofCaller(c Caller) int { return len(t.checks[c]) }

// ofAddress counts the waiting checks of a caller's whole address.
func (t *turns) ofAddress(c Caller) int {
	if a := t.addresses[c.Address]; a != nil {
		return a.size
	}
	return 0
}

// without needs no search for the usual elements: the one whose turn it is, and the newest.
func without[T comparable](s []T, element T) []T {
	switch element {
	case s[0]:
		return s[1:]
	case last(s):
		return s[:len(s)-1]
	}
	i := slices.Index(s, element)
	return slices.Delete(s, i, i+1)
}

func last[T any](s []T) T { return s[len(s)-1] }
