package regional_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/model/mark"
	"github.com/weirhq/weir/internal/test/testenv/simtime"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
	"github.com/weirhq/weir/regional/internal/busy"
)

// withoutMarks answers like a store from another module, which cannot name the marks of a receipt.
type withoutMarks struct {
	regional.Store
	regional.RecordStore
}

func (s withoutMarks) Take(ctx context.Context, groups ...[]quota.Entry) ([][]quota.Result, error) {
	results, err := s.Store.Take(ctx, groups...)
	for _, group := range results {
		for i := range group {
			group[i].Receipt.Marks = mark.Charge{}
		}
	}
	return results, err
}

func TestAQuotaIsLeasedOnAUsersOwnStore(t *testing.T) {
	const limit = 40_000
	policies, err := quota.Parse([]byte(monthly(limit, "enforcement: leased, onStoreFailure: local")))
	require.NoError(t, err)

	simtime.Test(t, func(t *testing.T) {
		w := newWorld(t, 2, 1, func(testing.TB) regional.Store {
			memory := regional.NewMemory()
			return withoutMarks{memory, memory}
		})
		defer w.close()
		books := &ledger{records: map[string]quota.Record{}}
		w.each(func(node *regional.Limiter) { node.Ledger = books })
		w.leaseAfter(busy.DefaultRun)
		w.apply(policies...)

		var admitted, leased int
		for range limit + 100 {
			time.Sleep(time.Millisecond)
			a, err := w.any("a").Check(t.Context(), regional.Request{Attributes: map[string]string{"k": "acme"}, Cost: 1})
			require.NoError(t, err)
			if a.Allowed {
				admitted++
			}
			if a.Verdicts[0].Source == regional.ByLease {
				leased++
			}
		}

		assert.Greater(t, leased, limit/2)
		assert.Equal(t, limit, admitted)
		assert.Equal(t, limit, books.billed())
	})
}
