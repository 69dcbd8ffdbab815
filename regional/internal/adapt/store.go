package adapt

import (
	"context"
	"errors"
	"time"

	"github.com/weirhq/weir/internal/model/optional"
	"github.com/weirhq/weir/quota"
)

// BasicStore is regional.Store.
type BasicStore interface {
	Take(ctx context.Context, groups ...[]quota.Entry) ([][]quota.Result, error)
	Lend(ctx context.Context, l quota.Loan) (moved, left float64, err error)
	Give(ctx context.Context, key, member string) error
}

// Store completes the store of this region.
type Store struct{ Current func() BasicStore }

// Take takes, for each group of entries, every entry's cost or nothing.
func (s Store) Take(ctx context.Context, groups ...[]quota.Entry) ([][]quota.Result, error) {
	return s.Current().Take(ctx, groups...)
}

// Lend moves tokens out of a bucket or into it.
func (s Store) Lend(ctx context.Context, l quota.Loan) (moved, left float64, err error) {
	return s.Current().Lend(ctx, l)
}

// Give removes a member from a set, or without a member deletes the key.
func (s Store) Give(ctx context.Context, key, member string) error {
	return s.Current().Give(ctx, key, member)
}

// Tracks reports whether the store keeps estimates of the other regions' tokens.
func (s Store) Tracks() bool {
	_, ok := s.Current().(optional.TrackingStore)
	return ok
}

// LendTracked fails with errors.ErrUnsupported unless the store Tracks.
func (s Store) LendTracked(ctx context.Context, l quota.Loan, tracking quota.Tracking, tally quota.Tally) (quota.Balance, error) {
	if store, ok := s.Current().(optional.TrackingStore); ok {
		return store.LendTracked(ctx, l, tracking, tally)
	}
	return quota.Balance{}, errors.ErrUnsupported
}

// FreeNewest fails with errors.ErrUnsupported if the store cannot refund entries of sliding logs.
func (s Store) FreeNewest(ctx context.Context, key string, window time.Duration) (bool, error) {
	if store, ok := s.Current().(optional.LogStore); ok {
		return store.FreeNewest(ctx, key, window)
	}
	return false, errors.ErrUnsupported
}
