package customers

import (
	"context"
	"slices"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/control/bill"
	"github.com/weirhq/weir/internal/model/directory"
)

// closePeriods stores the planned amounts of a customer's ended periods, which a change would
// lose.
func (s *Store) closePeriods(ctx context.Context, id string, keys []directory.Key) error {
	return s.ledger.Bills().CloseFound(ctx, func() ([]*bill.Row, error) { return s.billRows(ctx, valuesOfCustomer(id, keys)) })
}

// partFromRows stores the planned amounts of the running periods that will have no customer.
func (s *Store) partFromRows(ctx context.Context, values []string) error {
	if len(values) == 0 {
		return nil
	}

	rows, err := s.billRows(ctx, values)
	if err != nil {
		return err
	}
	return s.ledger.Bills().Part(ctx, rows)
}

// partingKeys returns the keys that a change removes, or gives another end.
func partingKeys(before, after *directory.Customer) []directory.Key {
	return slices.DeleteFunc(slices.Clone(keysOf(before)), func(old directory.Key) bool {
		return slices.ContainsFunc(keysOf(after), func(k directory.Key) bool { return k.Hash == old.Hash && k.Ends.Equal(old.Ends) })
	})
}

// valuesOfCustomer returns what the key of a row can hold for a customer.
func valuesOfCustomer(id string, keys []directory.Key) []string {
	return append(valuesOfKeys(keys), id, keyhash.Digest(id)) // the last if the attribute is secret
}

func valuesOfKeys(keys []directory.Key) (values []string) {
	for _, k := range keys {
		values = append(values, k.Hash.String(), k.Hash.Rehashed().String())
	}
	return values
}

// billRows returns the rows whose key holds one of some values.
func (s *Store) billRows(ctx context.Context, values []string) ([]*bill.Row, error) {
	entries, err := s.usage.FindByValue(ctx, values)
	rows := make([]*bill.Row, len(entries))
	for i := range entries {
		rows[i] = entries[i].Row()
	}
	return rows, err
}
