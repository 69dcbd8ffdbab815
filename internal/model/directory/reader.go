package directory

import (
	"context"

	"github.com/weirhq/weir/internal/base/keyhash"
)

// Reader reads the directory. Results may be shared: do not change them.
type Reader interface {
	// Get returns a customer, or quota.ErrNotFound.
	Get(ctx context.Context, id string) (Customer, error)
	// GetMany returns those of the customers that exist, by id.
	GetMany(ctx context.Context, ids []string) (map[string]Customer, error)
	// Owner returns the customer with a key in force whose hash, or Rehashed hash, is h. Otherwise it returns quota.ErrNotFound.
	Owner(ctx context.Context, h keyhash.Hash) (Customer, Key, error)
	// Search returns one page of customers.
	Search(ctx context.Context, q Query) (Found, error)
}

// Query selects customers. Without Text it lists all by id.
type Query struct {
	// Text is part of an id, a name or an attribute's value, in any letter case, or NAME=VALUE, or an API key. See Found.PrefixOnly.
	Text string
	// After is the Next of the previous page.
	After string
	// Limit is the page size: 100 when zero, and at most 1000.
	Limit int
}

// Found is one page of customers.
type Found struct {
	Customers []Customer
	// Next is opaque, and empty on the last page.
	Next string
	// Total counts all customers of the directory, not the matches.
	Total int64
	// PrefixOnly says that the directory is too large to scan, so that Text matched
	// only the start of an id, in its exact case, or the start of a name.
	PrefixOnly bool
	// Key is set when Text is a key in force. Customers then has only its owner.
	Key *Key
}

// Feed is the directory's change stream. Each record appears once, at the position of its latest change.
// Positions start at 1, become visible in their order, and can be reused after a restore (docs/design/restores.md).
type Feed interface {
	// Changes returns the next page after a position; 0 precedes all records.
	Changes(ctx context.Context, after int64) (Page, error)
}

// Bounds of a Page. It ends with the change that reaches either.
const (
	PageChanges = 2000
	// PageBytes counts the customers as JSON, and 8 bytes for each former key.
	PageBytes = 1 << 20
)

// Change replaces all that a reader holds under its id.
//
// A key can move between customers, and its new owner can come first in the stream. A reader
// therefore gives a key to the customer that last listed it, and drops it only from that customer.
type Change struct {
	Position int64 `json:"position"`
	Record
}

// Page is a part of the stream, read at one instant.
type Page struct {
	// Changes are in the order of their positions.
	Changes []Change
	// Position is where to continue. It equals Head on the last page.
	Position int64
	// Head is the position of the newest change, or 0 if there never was one.
	Head int64
	// Horizon is the position of the newest deletion that the stream has forgotten. A reader has
	// missed it, and must start again at 0, if Horizon exceeds both the position that it asked
	// for and the Head of the first page that it read from 0.
	Horizon int64
}
