// Package outage holds what the nodes of a region share while its Redis is down.
// The rules are in regional/internal/fallback, and for quotas in regional/internal/records.
package outage

import (
	"time"

	"github.com/weirhq/weir/quota"
)

// MaxCharges is the most subjects in one message.
const MaxCharges = 1000

// Charge is what a node has admitted of one limit from its memory.
type Charge struct {
	Key string
	// Capacity, Refill, Window and LockFor are those of the whole limit, since the receiver may not know the subject's override yet.
	Capacity, Refill float64
	Window, LockFor  time.Duration
	// Cost is in tokens, or in entries of a sliding log. A correction can give some back.
	Cost float64
	// Age is the time since the first of them was admitted.
	Age time.Duration
	// Slot is set for a concurrency limit, in place of Cost.
	Slot *Slot
	// Sum is set for a quota, in place of Cost.
	Sum *Sum
}

// Slot says that a holder has taken, renewed or released its slot.
type Slot struct {
	Holder   string
	Released bool
	// LastRelease is the id of the holder's latest release that the sender knows, including this one. It is empty if there is none.
	LastRelease string
}

// KeptWhole reports whether each node decides from a policy's whole limits while Redis is down, and not from an equal part.
func KeptWhole(p *quota.Policy) bool {
	plain := p.Enforcement != quota.Leased && p.SubBuckets <= 1 && p.MaxWait == 0
	return p.Algorithm != quota.Quota && plain && p.OnStoreFailure == quota.Local && len(p.Key) > 0 && (p.Overdraft == nil || *p.Overdraft)
}
