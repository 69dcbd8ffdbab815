package customers

import (
	"context"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/control/bill"
	"github.com/weirhq/weir/internal/model/directory"
)

// closePeriods stores the planned amounts of a customer's ended periods, which a change would
// lose.
func (s *Store) closePeriods(ctx context.Context, id string, keys []directory.Key) error {
	return s.ledger.Bills().CloseFound(ctx, func() ([]*bill.Row, error) { return s.billRows(ctx, id, keys) })
}

// billRows returns the rows whose key holds an id or one of some API keys.
func (s *Store) billRows(ctx context.Context, id string, keys []directory.Key) ([]*bill.Row, error) {
	values := []string{id, keyhash.Digest(id)} // the second if the attribute is secret
	for _, k := range keys {
		values = append(values, k.Hash.String(), k.Hash.Rehashed().String())
	}

	entries, err := s.usage.FindByValue(ctx, values)
	rows := make([]*bill.Row, len(entries))
	for i := range entries {
		rows[i] = entries[i].Row()
	}
	return rows, err
}
