package regional

import (
	"slices"
	"time"
)

// state is how far a charge has come. It starts as pending, and changes only through the methods
// that this diagram names; TestAChargeChangesStateOnlyAsDrawn enforces that.
//
// Before the store has answered:
//
//	pending ──reserve─────► reserved    an overflow quota waits until it is needed
//	pending ──putOff──────► deferred    a limit that keeps denying is decided first
//	pending ──awaitStore──► delayed     a closed policy waits for a slow store
//
// The store, the node's memory or other regions give an answer:
//
//	pending ───┐ ┌─admit──► charged     the cost is taken
//	delayed ───┼─┼─spare──► fits        the cost is not taken, because of another limit
//	uncertain ─┘ └─deny───► denied      the cost does not fit
//
// An answer need not be final:
//
//	denied ────escalate───► short       a bucket may borrow from other regions
//	short ─────deny───────► denied      it starts to borrow, and is denied unless that succeeds
//	denied ────admit──────► charged     it has borrowed enough
//	any ───────escalate───► uncertain   a quota must ask other regions or a coordinator
//	denied ────spill──────► overflowed  a quota passes its cost to its overflow quota
//	any ───────requeue────► pending     the store is asked again
//	any ───────spare──────► fits        the check is undone, or a charge that waited is due
//	any ───────deny───────► denied      a later stage overrules the answer
//
// A quota that shares its meter with a stricter one is never asked, and takes that one's result.
type state uint8

const (
	pending    state = iota // the store has yet to be asked
	fits                    // the cost is not taken, and this limit does not deny the check
	charged                 // the cost is taken
	short                   // this region has too few tokens, and others may have the rest
	uncertain               // this region's store cannot tell; decided after all other charges
	delayed                 // the store has not answered, and the check will wait for it
	deferred                // not asked until a limit that keeps denying has passed
	denied                  // the limit denies the check
	reserved                // an overflow quota that is not needed so far
	overflowed              // the cost did not fit, and goes to the overflow quota
)

func (c *charge) admit()   { c.state = charged }
func (c *charge) spare()   { c.state = fits }
func (c *charge) deny()    { c.state = denied }
func (c *charge) requeue() { c.state = pending }
func (c *charge) putOff()  { c.state = deferred }
func (c *charge) spill()   { c.state = overflowed }

func (c *charge) reserve() {
	c.state = reserved
	c.isOverflow = true
}

func (c *charge) awaitStore(d *delay) {
	c.state = delayed
	c.delay = d
}

// escalate leaves a charge to the resolve method of its algorithm.
func (c *charge) escalate() {
	if c.entry.Quota != nil {
		c.state = uncertain
	} else {
		c.state = short
	}
}

// denyBy is deny with the source of the decision, and the time until a retry may pass.
func (c *charge) denyBy(source string, wait time.Duration) {
	c.deny()
	c.source = source
	c.wait = wait
}

// moveAll calls one of the methods above for the charges in a state.
func moveAll(charges []*charge, from state, move func(*charge)) {
	for _, c := range charges {
		if c.state == from {
			move(c)
		}
	}
}

func anyIn(charges []*charge, s state) bool {
	return slices.ContainsFunc(charges, func(c *charge) bool { return c.state == s })
}

func allCharged(charges []*charge) bool {
	return !slices.ContainsFunc(charges, func(c *charge) bool { return c.state != charged && c.state != reserved })
}

func inState(charges []*charge, s state) []*charge {
	return slices.DeleteFunc(slices.Clone(charges), func(c *charge) bool { return c.state != s })
}
