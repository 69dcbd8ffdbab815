package backlog

import "time"

const (
	// deniedFor is how long after a denial a full backlog may refuse a caller's requests.
	deniedFor = time.Second
	// denialsInARow make a whole address count as denied, whatever API keys it sends.
	denialsInARow = 10
)

// denials tracks the longest queues among the callers and the addresses that were just denied.
type denials struct{ key, address longestDenied }

// record notes a node's answer to a check of c.
func (d *denials) record(waiting *turns, c Caller, denied bool) {
	a := waiting.addresses[c.Address]
	if a == nil {
		return
	}
	if !denied {
		a.denials = 0
		return
	}

	if waiting.ofCaller(c) > 0 {
		d.key.offer(c, waiting.ofCaller)
	}
	a.denials++
	if a.denials >= denialsInARow {
		d.address.offer(c, waiting.ofAddress)
	}
}

// newest returns the newest check in the longer of the two queues, or nil.
func (d *denials) newest(waiting *turns) *waiter {
	ofKey := d.key.length(waiting.ofCaller)
	ofAddress := d.address.length(waiting.ofAddress)
	address := d.address.Address

	switch {
	case ofKey > 0 && (ofKey >= ofAddress || d.key.Address == address):
		return last(waiting.checks[d.key.Caller])
	case ofAddress > 0:
		key := last(waiting.addresses[address].order)
		return last(waiting.checks[Caller{address, key}])
	}
	return nil
}

type longestDenied struct {
	Caller
	until time.Time
}

func (d *longestDenied) offer(c Caller, count func(Caller) int) {
	if count(c) >= d.length(count) {
		*d = longestDenied{c, time.Now().Add(deniedFor)}
	}
}

// length counts the queue's checks, as long as the denial is recent.
func (d *longestDenied) length(count func(Caller) int) int {
	if time.Now().After(d.until) {
		return 0
	}
	return count(d.Caller)
}
