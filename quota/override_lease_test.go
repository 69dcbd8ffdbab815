package quota_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/quota"
)

func TestAnOverrideOfSlotsKeepsThePolicysLease(t *testing.T) {
	policies, err := quota.Parse([]byte("[{ id: jobs, key: k, algorithm: concurrency, limit: 2, lease: 10m, onStoreFailure: closed }]"))
	require.NoError(t, err)

	for want, lease := range map[time.Duration]quota.Duration{10 * time.Minute: 0, 5 * time.Second: quota.Duration(5 * time.Second)} {
		override := quota.Override{Policy: "jobs", Key: []string{"acme"}, Numbers: &quota.Numbers{Limit: new(int64(20)), Lease: lease}}
		limit, ok := quota.NewIndex(quota.Set{Policies: policies}, []quota.Override{override}).Limit("jobs", map[string]string{"k": "acme"})
		require.True(t, ok)
		assert.InDelta(t, 20, limit.Capacity, 0)
		assert.Equal(t, want, limit.Window)
	}

	_, err = policies[0].With(quota.Numbers{Unlimited: true})
	assert.NoError(t, err)
}
