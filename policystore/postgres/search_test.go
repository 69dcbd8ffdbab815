package postgres_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/policystore/postgres"
	"github.com/weirhq/weir/quota"
)

// One page out of 100,000 overrides.
func BenchmarkFindOverrides(b *testing.B) {
	pool := open(b)
	for _, statement := range []string{
		`INSERT INTO overrides SELECT 'p', ARRAY['customer-' || i], '{"unlimited":true}', NULL, '', '', i FROM generate_series(100000, 199999) i`,
		`ANALYSE overrides`,
	} {
		_, err := pool.Exec(b.Context(), statement)
		require.NoError(b, err)
	}
	s := policystore.New(postgres.New(pool))
	for name, q := range map[string]policystore.OverrideQuery{
		"first page": {Policy: "p"},
		"last page":  {Policy: "p", After: quota.Override{Policy: "p", Key: []string{"customer-199899"}}},
		"by key":     {Policy: "p", Key: []string{"customer-150000"}},
		"search":     {Search: "199999"},
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				list, _, err := s.FindOverrides(b.Context(), q)
				require.NoError(b, err)
				require.NotEmpty(b, list)
			}
		})
	}
}
