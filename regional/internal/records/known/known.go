// Package known owns all that a node remembers of usage records. It makes no calls and starts no work.
//
// The memory has four parts, because each is forgotten by another rule:
//
//	Recent  counts that Redis has shown, until the ledger has them; Redis may lose them first
//	Held    records that the node writes while Redis is down, until Redis takes them
//	Sums    corrections that any node holds, until that node says otherwise
//	notes   hints that may be forgotten at any time
//
// [Balance] combines them for a decision without Redis.
package known

import (
	"time"

	"github.com/weirhq/weir/internal/base/memory"
	"github.com/weirhq/weir/quota"
)

// Config describes the node.
type Config struct {
	Region string
	Node   string
	Memory memory.Budget
	// HasLedger says that there is a bill to protect.
	HasLedger bool
	// Unconfirmed is called when Recent needs calls of Confirm. It must not block.
	Unconfirmed func()
}

// Records is the memory of one node. All parts are safe for concurrent use.
type Records struct {
	Recent  *Recent
	Held    *Held
	Sums    *Sums
	Backlog *Backlog
	Bounds  Bounds

	notes *notes
}

// New returns an empty memory that fits the node's budget.
func New(c Config) *Records {
	r := &Records{Backlog: &Backlog{}, Bounds: fitBounds(c.Memory)}
	r.notes = newNotes(2 * r.Bounds.held)
	r.Sums = newSums(c.Region, c.Node, 4*r.Bounds.held)
	r.Held = newHeld(c.Region, r.Bounds.held, r.notes, r.Sums)
	r.Recent = &Recent{
		region:   c.Region,
		bounds:   r.Bounds,
		backlog:  r.Backlog,
		wanted:   c.HasLedger,
		watch:    c.Unconfirmed,
		suspects: map[*Seen]bool{},
	}
	return r
}

// SawBalance remembers for the next outage what a copy had left, without held corrections.
func (r *Records) SawBalance(account *quota.Account, left int64) {
	r.notes.edit(account.Key, func(n note) note {
		n.used = account.Limit - left
		return n
	})
}

// Left returns the balance as far as the node knows it without asking.
func (r *Records) Left(account *quota.Account) int64 {
	if h := r.Held.Find(account.Key); h != nil {
		return h.Balance(account.Limit).Left()
	}
	return account.Limit - r.notes.get(account.Key).used - r.Sums.Total(account.Key).Units
}

// Usage returns what the node holds of a record, and what it remembers. It looks in the order in which usage moves.
func (r *Records) Usage(key string) (usage []quota.Usage) {
	if h := r.Held.Find(key); h != nil {
		s := h.Snapshot()
		usage = append(usage, quota.Usage{Account: s.Account, Record: s.Record})
	}
	if seen, found := r.Recent.usage(key); found {
		usage = append(usage, seen)
	}
	return usage
}

// NoteWaiting says that a check of a record waits for other copies, as checks do near the end of a quota.
func (r *Records) NoteWaiting(key string) {
	r.notes.edit(key, func(n note) note {
		n.waitedAt = time.Now()
		return n
	})
}

// JustWaited reports whether NoteWaiting was called for a record within the last second.
func (r *Records) JustWaited(key string) bool {
	at := r.notes.get(key).waitedAt
	return !at.IsZero() && time.Since(at) < time.Second
}
