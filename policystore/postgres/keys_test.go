package postgres_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/policystore/memory"
	"github.com/weirhq/weir/policystore/postgres"
	"github.com/weirhq/weir/quota"
)

const rawKey = "sk_live_s3cret"

// keyedStore has a policy by API key and one by address, from before the current keys.
type keyedStore struct{ *policystore.Store }

func newKeyedStore(t *testing.T, rows policystore.Backend) *keyedStore {
	t.Helper()
	policies, err := json.Marshal(rateLimits(t, "id: address, key: ip", "id: api, key: apiKey"))
	require.NoError(t, err)
	require.NoError(t, rows.AddRevision(t.Context(), policystore.Revision{Number: 1, Time: time.Now()}, policies))
	return &keyedStore{policystore.New(rows)}
}

func rateLimits(t *testing.T, policies ...string) []quota.Policy {
	t.Helper()
	var text strings.Builder
	for _, fields := range policies {
		text.WriteString("- { limit: 3/day, onStoreFailure: open, " + fields + " }\n")
	}
	parsed, err := quota.ParseFiles([]quota.File{{Text: text.String()}})
	require.NoError(t, err)
	return parsed
}

func (s *keyedStore) apply(t *testing.T, policies ...string) {
	t.Helper()
	_, err := s.Apply(t.Context(), policystore.Change{Policies: rateLimits(t, policies...)})
	require.NoError(t, err)
}

func (s *keyedStore) set(t *testing.T, policy string, capacity int64, expires time.Time) {
	t.Helper()
	numbers := &quota.Numbers{Capacity: &capacity, RefillPerDay: 1}
	require.NoError(t, s.SetOverride(t.Context(), quota.Override{Policy: policy, Key: []string{rawKey}, Numbers: numbers, Expires: expires}))
}

func (s *keyedStore) limit(t *testing.T, policy, attribute, value string) quota.Limit {
	t.Helper()
	index, err := s.Index(t.Context())
	require.NoError(t, err)
	limit, ok := index.Limit(policy, map[string]string{attribute: value})
	require.True(t, ok)
	return limit
}

func (s *keyedStore) find(t *testing.T, q policystore.OverrideQuery) []quota.Override {
	t.Helper()
	found, _, err := s.FindOverrides(t.Context(), q)
	require.NoError(t, err)
	return found
}

func TestKeysOfAnEarlierReleaseAreAdoptedOnce(t *testing.T) {
	pool := open(t)
	s := newKeyedStore(t, postgres.New(pool))
	s.set(t, "api", 7, time.Time{})
	s.set(t, "api", 9, time.Now().Add(time.Hour))

	storesSecret := func() (found bool) {
		require.NoError(t, pool.QueryRow(t.Context(), `SELECT EXISTS (SELECT FROM overrides o WHERE o::text LIKE '%s3cret%')`).Scan(&found))
		return found
	}
	sharesNetwork := func() bool {
		return s.limit(t, "address", "ip", "2001:db8::1").Key == s.limit(t, "address", "ip", "2001:db8::2").Key
	}

	assert.True(t, storesSecret())
	assert.False(t, sharesNetwork())

	for range 2 {
		require.NoError(t, s.AdoptKeys(t.Context()))
	}
	assert.False(t, storesSecret())
	assert.True(t, sharesNetwork())
	assert.EqualValues(t, 9, s.limit(t, "api", "apiKey", rawKey).Capacity)

	_, err := s.ChangeOverride(t.Context(), quota.Override{Policy: "api", Key: []string{rawKey}}, policystore.TemporaryOverride)
	require.NoError(t, err)
	assert.EqualValues(t, 7, s.limit(t, "api", "apiKey", rawKey).Capacity)

	rolledBack, err := s.Rollback(t.Context(), 1, policystore.Change{})
	require.NoError(t, err)
	assert.EqualValues(t, 2, rolledBack.Revision.Number, "the upgrade made one revision, with the same policies")
	s.apply(t, "id: other, key: tenant")
	assert.True(t, sharesNetwork())
	assert.False(t, storesSecret())
}

func TestASealedOverrideAnswersToItsValueAndDigest(t *testing.T) {
	for name, rows := range map[string]policystore.Backend{"memory": memory.New(), "postgres": postgres.New(open(t))} {
		t.Run(name, func(t *testing.T) {
			s := newKeyedStore(t, rows)
			require.NoError(t, s.AdoptKeys(t.Context()))
			s.apply(t, "id: licence, key: license_key")
			s.set(t, "licence", 7, time.Time{})

			for _, q := range []policystore.OverrideQuery{{Policy: "licence", Key: []string{rawKey}}, {Search: rawKey}, {Search: keyhash.Digest(rawKey)}} {
				found := s.find(t, q)
				require.Len(t, found, 1, "%+v", q)
				assert.NotContains(t, found[0].Key[0], rawKey)
			}
			assert.Empty(t, s.find(t, policystore.OverrideQuery{Search: "s3cret"}))

			s.apply(t, "id: licence, key: license_key, secret: []")
			s.set(t, "licence", 8, time.Time{})
			assert.Len(t, s.find(t, policystore.OverrideQuery{}), 1, "the same override after opting out")
			assert.EqualValues(t, 8, s.limit(t, "licence", "license_key", rawKey).Capacity)

			_, err := s.Apply(t.Context(), policystore.Change{Delete: []string{"licence"}})
			require.NoError(t, err)
			require.NoError(t, s.SetOverride(t.Context(), quota.Override{Policy: "licence", Key: []string{rawKey}}))
			assert.Empty(t, s.find(t, policystore.OverrideQuery{}))
		})
	}
}

func TestNoOverrideOfAnEarlierReleaseKeepsItsSecret(t *testing.T) {
	pool := open(t)
	s := newKeyedStore(t, postgres.New(pool))
	s.apply(t, "id: pages, key: [tenant, authorization, route]")
	key := []string{"acme", rawKey, "GET /Docs"}
	numbers := &quota.Numbers{Capacity: new(int64(8)), RefillPerDay: 1}
	require.NoError(t, s.SetOverride(t.Context(), quota.Override{Policy: "pages", Key: key, Numbers: numbers}))
	s.set(t, "api", 7, time.Time{})
	_, err := s.Apply(t.Context(), policystore.Change{Delete: []string{"api"}})
	require.NoError(t, err)

	require.NoError(t, s.AdoptKeys(t.Context()))
	var stored string
	require.NoError(t, pool.QueryRow(t.Context(), `SELECT string_agg(o::text, ' ') FROM overrides o`).Scan(&stored))
	assert.NotContains(t, stored, rawKey)
	assert.Len(t, s.find(t, policystore.OverrideQuery{Search: keyhash.Digest(rawKey)}), 2)

	s.apply(t, "id: api, key: apiKey")
	assert.EqualValues(t, 7, s.limit(t, "api", "apiKey", rawKey).Capacity, "the policy is back")
	require.NoError(t, s.SetOverride(t.Context(), quota.Override{Policy: "pages", Key: key}))
	assert.Empty(t, s.find(t, policystore.OverrideQuery{Policy: "pages"}))
}

func TestAQuotaThatIsDeletedDuringTheUpgradeKeepsItsBalances(t *testing.T) {
	policies := func(id, fields string) []quota.Policy {
		parsed, err := quota.Parse([]byte("- { id: " + id + ", key: ip, algorithm: quota, limit: 0, period: lifetime, onStoreFailure: closed" + fields + " }"))
		require.NoError(t, err)
		return parsed
	}

	for name, deleted := range map[string][]string{
		"the coordinator starts the keys": {"credits"},
		"the next change starts the keys": {"credits", "api", "address"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newKeyedStore(t, memory.New())
			change := func(c policystore.Change) {
				_, err := s.Apply(t.Context(), c)
				require.NoError(t, err)
			}
			key := func(policy, address string) string { return s.limit(t, policy, "ip", address).Key }

			change(policystore.Change{Policies: slices.Concat(policies("credits", ""), policies("networks", ""))})
			change(policystore.Change{Policies: policies("networks", ", ipv6Prefix: 64")})
			credits := key("credits", "2001:db8::1")
			networks := key("networks", "2001:db8::1")
			change(policystore.Change{Delete: append(deleted, "networks")})

			require.NoError(t, s.AdoptKeys(t.Context()))
			change(policystore.Change{Policies: slices.Concat(policies("credits", ""), policies("networks", ""), policies("new", ""))})

			assert.Equal(t, credits, key("credits", "2001:db8::1"))
			assert.Equal(t, networks, key("networks", "2001:db8::1"), "its last version counts")
			assert.Equal(t, key("new", "2001:db8::1"), key("new", "2001:db8::2"))
		})
	}
}
