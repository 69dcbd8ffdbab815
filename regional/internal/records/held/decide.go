package held

import (
	"context"
	"time"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/records/known"
)

// Without its store, a node decides a local quota from its known.Balance. It remembers
// usage and never a denial, so upgrades, grants and corrections take effect.
//
//  1. While plenty is left, the node admits at once, and its replays keep the balance current.
//  2. Otherwise it acts as a decider does: it holds the cost, asks, and returns the cost unless the total fits.
//  3. If no copy answers in time, it admits its equal part of what was left at the last answer.

const (
	// fastCustomer is the checks a second with which other nodes are assumed to spend a balance unnoticed.
	fastCustomer = 1000
	// plentyDivisor lets a node admit 1 % of a balance before it asks again. No other threshold depends on it.
	plentyDivisor = 100
	// freshFor is how long an answer serves repeated denials, and checks without a cost.
	freshFor = 100 * time.Millisecond
)

// Request is a check that the store has failed.
type Request struct {
	Account quota.Account
	Terms   quota.Terms
	Cost    int64
	// Need must be left: the cost, or 1 for a check without one.
	Need int64
	// TimedOut says that the store may have charged the cost.
	TimedOut bool
	// Overdraft allows one check beyond the node's part of a recent balance.
	Overdraft bool
	// Look charges nothing.
	Look bool
}

// Decision answers a Request.
type Decision struct {
	Admitted bool
	// Left is the balance after the check. Confirmed says that another copy has just told it.
	Left      int64
	Confirmed bool
	// Given is Record.Granted plus Record.Waived in that copy.
	Given int64
	// Charge is nil unless the node holds the cost.
	Charge *Charge
}

// Charge is a cost in the node's memory.
type Charge struct {
	record  *known.HeldRecord
	verdict known.Verdict
}

// Decide decides a check without the store. It reports false if the node has no room for the record.
func (hd *Holder) Decide(ctx context.Context, r *Request) (d Decision, hasRoom bool) {
	h := hd.open(r.Account)
	if h == nil {
		return d, false
	}
	defer hd.close(h, r.Account)

	b := h.Balance(r.Account.Limit)
	renewed := isOld(&b, r) && hd.ask(ctx, h, hd.reachOf(&b, r))
	if !r.Look {
		d = hd.charge(ctx, h, r, renewed)
	}

	b = h.Balance(r.Account.Limit)
	d.Confirmed = time.Since(b.AnsweredAt) <= replayDelay
	d.Given = b.Given
	if r.Look {
		d.Left = b.Left()
		d.Admitted = d.Left >= r.Need && (d.Confirmed || fitsPart(&b, r, hd.nodes()))
	}
	return d, true
}

// isOld reports whether a balance must be renewed before it decides a check.
func isOld(b *known.Balance, r *Request) bool {
	stale := time.Since(b.AnsweredAt) > freshFor
	switch {
	case r.Look, b.AnsweredAt.IsZero():
		return true
	case b.Left() < r.Need: // another region may have applied a return since
		return stale || b.Last != known.Denied || b.Corrected != 0
	}
	return r.Cost == 0 && stale // no replay follows such a check
}

// reachOf asks the neighbours only where their last second of usage can change the decision.
func (hd *Holder) reachOf(b *known.Balance, r *Request) reach {
	switch left := b.Left(); {
	case r.TimedOut, left/fastCustomer >= r.Need, left < r.Need && b.Last == known.Denied:
		return copiesOnly
	case left < r.Need, r.Cost > 1, hd.copies.Store.OutageIsNew():
		return withNeighbours
	}
	return copiesOnly
}

// charge applies the three rules.
func (hd *Holder) charge(ctx context.Context, h *known.HeldRecord, r *Request, renewed bool) Decision {
	nodes := hd.nodes()
	waits := hd.canWait(ctx) && !r.TimedOut
	before, verdict := h.Decide(r.Account.Limit, r.Cost, r.Terms, func(b known.Balance) known.Verdict {
		switch {
		case b.Left() < r.Need, !waits && !fitsPart(&b, r, nodes):
			return known.Denied
		case r.TimedOut:
			return known.TimedOut
		}
		return known.Charged
	})

	left := before.Left()
	if verdict == known.Denied {
		if left >= r.Need {
			hd.ask(ctx, h, copiesOnly) // for the retry
		}
		return Decision{Left: left}
	}

	// Other nodes reckon with costs like their own, and without a copy they would not hear of this one at all.
	fits := fitsPart(&before, r, nodes)
	plenty := fits && hasPlenty(&before, r.Need)
	if (r.Cost > 1 && !plenty) || (r.Cost > 0 && !hd.copies.OthersAnswer()) {
		hd.neighbours.Tell(h.ChargesToTell(false)...)
	}

	if certain := plenty || (r.Cost == 0 && renewed); !certain && hd.ask(ctx, h, hd.reachOf(&before, r)) {
		// This node's later charges decide after this one, so they do not count.
		after := h.Balance(r.Account.Limit)
		left = after.Left() + after.Charged - before.Charged
		fits = left >= r.Need
	}

	charge := &Charge{h, verdict}
	if !fits {
		hd.Undo(r.Account, charge, r.Cost)
		return Decision{Left: left}
	}
	hd.copies.Ledger.NoteHeld()
	return Decision{Admitted: true, Left: left - r.Cost, Charge: charge}
}

// Undo gives back a charge. It reports false if the record has left the memory and finds no room again.
func (hd *Holder) Undo(account quota.Account, c *Charge, units int64) bool {
	if units == 0 || c.verdict == known.TimedOut { // the late reply decides what the store gets back
		c.record.ForgetTimedOut(units)
		return true
	}

	h := hd.open(account)
	if h == nil {
		return false
	}
	defer hd.close(h, account)

	h.Add(c.record.Snapshot().Record, quota.Counts{Returned: units}, time.Now()) // a return travels only with its charge
	hd.neighbours.Tell(h.ChargesToTell(true)...)
	hd.copies.Ledger.NoteHeld()
	hd.replayNow(account)
	return true
}

// nodes estimates those of all regions.
func (hd *Holder) nodes() int64 {
	return int64(len(hd.copies.Regions.All()) * max(1, len(hd.self.Nodes())))
}

// hasPlenty reports whether the known changes stay within 1 % of the last balance,
// and other nodes cannot well have spent the rest since.
func hasPlenty(b *known.Balance, need int64) bool {
	changed := b.Own + b.Told + max(b.Corrected, -b.Corrected)
	unnoticed := fastCustomer * (time.Since(b.AnsweredAt).Seconds() + replayDelay.Seconds())
	return changed+need <= b.AtAnswer/plentyDivisor && unnoticed*float64(need) <= float64(b.AtAnswer)
}

// fitsPart reports whether a check fits the node's equal part of its last balance.
// Each node bears the corrections in proportion to its own charges, wherever they are held.
func fitsPart(b *known.Balance, r *Request, nodes int64) bool {
	borne := b.Corrected / nodes
	if all := b.Own + b.Told; all > 0 {
		borne = int64(float64(b.Corrected) * float64(b.Own) / float64(all))
	}
	used := b.Own + borne

	overdraws := r.Overdraft && used <= 0 && time.Since(b.AnsweredAt) <= 2*replayDelay
	return r.Cost == 0 || overdraws || used+r.Need <= max(1, b.AtAnswer/nodes)
}
