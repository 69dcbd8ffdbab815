package main

import (
	"sync"
	"sync/atomic"
)

// reservations tells whether a budget is used up, or only reserved by other requests of this process.
type reservations struct {
	mu       sync.Mutex
	accounts map[string]*account // by the customer's bearer token
}

// account counts a customer's reservations while any of their requests is open.
type account struct {
	open int // guarded by reservations.mu
	// checking is read-locked by each request that awaits its check.
	checking      sync.RWMutex
	made, settled atomic.Int64
}

// reservation follows one request from before its check to its settlement.
type reservation struct {
	account       *account
	settledBefore int64
	admitted      bool
	endCheck      func()
	// end is called once, after the denial or the settlement.
	end func()
}

func (all *reservations) begin(customer string) *reservation {
	a := all.enter(customer)
	a.checking.RLock()

	r := &reservation{account: a, settledBefore: a.settled.Load(), endCheck: sync.OnceFunc(a.checking.RUnlock)}
	r.end = func() {
		r.endCheck()
		if r.admitted {
			a.settled.Add(1)
		}
		all.leave(customer)
	}
	return r
}

func (all *reservations) enter(customer string) *account {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.accounts[customer] == nil {
		all.accounts[customer] = &account{}
	}
	all.accounts[customer].open++
	return all.accounts[customer]
}

func (all *reservations) leave(customer string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.accounts[customer].open--
	if all.accounts[customer].open == 0 {
		delete(all.accounts, customer)
	}
}

func (r *reservation) admit() {
	r.admitted = true
	r.account.made.Add(1)
	r.endCheck()
}

// metOthers reports whether another reservation was held during this request's check.
// It waits for the checks in flight, since a denial can overtake the admission that caused it.
func (r *reservation) metOthers() bool {
	r.endCheck()
	r.account.checking.Lock()
	defer r.account.checking.Unlock()
	return r.account.made.Load() > r.settledBefore
}
