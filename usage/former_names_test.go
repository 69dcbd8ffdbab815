package usage_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

func testRowKeepsItsName(t *testing.T, f *fixture) {
	name := func(period string) []string {
		customer, err := f.CustomerIn(t.Context(), "calls", period, tenant("acme"))
		require.NoError(t, err)
		return customer
	}
	first := f.spent("free", "acme", 5)
	f.report(first)

	policies, err := quota.Parse([]byte(strings.ReplaceAll(plans, "meter: calls,", "meter: calls, secret: tenant,")))
	require.NoError(t, err)
	_, err = f.policies.Apply(t.Context(), policystore.Change{Policies: policies})
	require.NoError(t, err)
	f.index = quota.NewIndex(quota.Set{Policies: policies}, nil)

	f.now = first.Account.End.Add(-time.Microsecond)
	f.report(f.spent("free", "acme", 7))
	require.Len(t, f.history("acme"), 1)
	assert.EqualValues(t, 7, f.history("acme")[0].Used)
	assert.Equal(t, []string{"acme"}, name(""))

	f.now = first.Account.End
	f.report(f.spent("free", "acme", 1))
	assert.Equal(t, []string{keyhash.Digest("acme")}, name(""))
	assert.Equal(t, []string{"acme"}, name(first.Account.Period))
}

func testEventsHideCredentials(t *testing.T, f *fixture) {
	policies, err := quota.Parse([]byte(strings.ReplaceAll(plans, "key: [tenant]", "key: [sid]")))
	require.NoError(t, err)
	_, err = f.policies.Apply(t.Context(), policystore.Change{Policies: policies})
	require.NoError(t, err)
	f.report(f.spent("free", "s3cret", 80)) // in clear, as an earlier release reports it

	sent := f.deliver(time.Now().Add(time.Hour), http.StatusOK)
	require.Len(t, sent, 1)
	assert.Equal(t, []string{keyhash.Digest("s3cret")}, sent[0].Data.Customer)
}
