// Package plans relates usage to the limits in force.
//
// The ledger knows only the limits of each row's latest check, which are right for a bill. After an
// override, an upgrade or an edit, the next check will meet others. Lists show those, and the
// review of a change compares them. They are worked out on each read, and never stored.
package plans

import (
	"context"

	"github.com/weirhq/weir/internal/control/customers"
	"github.com/weirhq/weir/internal/model/bill"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/usage"
)

// Book reads and corrects usage under the limits in force. Its methods may run concurrently.
type Book struct {
	Ledger *usage.Ledger
	// Rows is the ledger's store.
	Rows      usage.EntryStore
	Customers *customers.Store
}

// Include sets or keeps included amounts, and passes each row to changed.
func (b *Book) Include(ctx context.Context, c bill.Correction, changed func(before, after usage.Entry)) error {
	current, err := b.inForce(ctx)
	if err != nil {
		return err
	}

	included := func(entries []usage.Entry) (amounts []quota.Amount, err error) {
		offers, err := current.offers(ctx, entries)
		for _, o := range offers {
			amounts = append(amounts, o.included)
		}
		return amounts, err
	}
	return b.Ledger.Include(ctx, c, included, changed)
}
