package memory_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/policystore/memory"
	"github.com/weirhq/weir/policystore/storetest"
	"github.com/weirhq/weir/quota"
)

func TestMemory(t *testing.T) {
	storetest.Run(t, func(*testing.T) policystore.Backend { return memory.New() })
}

// After a database is lost, the same number is another revision.
func TestADatabaseThatBeganAnew(t *testing.T) {
	rows := &struct{ policystore.Backend }{}
	store := policystore.New(rows)
	for _, id := range []string{"old", "new"} {
		rows.Backend = memory.New()
		_, err := store.Apply(t.Context(), policystore.Change{Policies: []quota.Policy{{ID: id, Key: []string{"k"}, Numbers: quota.Numbers{Capacity: new(int64(1)), RefillPerDay: 1}, OnStoreFailure: quota.Local}}})
		require.NoError(t, err)
		set, err := store.Newest(t.Context())
		require.NoError(t, err)
		assert.Equal(t, id, set.Policies[0].ID)
	}
}
