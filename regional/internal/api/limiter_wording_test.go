package api_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/lookup"
	"github.com/weirhq/weir/internal/model/block"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
	"github.com/weirhq/weir/regional/internal/api"
	"github.com/weirhq/weir/regional/internal/peer"
	"github.com/weirhq/weir/test/testenv/guide"
	"github.com/weirhq/weir/test/testenv/simtime"
)

func nodeWith(t *testing.T, store regional.Store, document string, customers ...*directory.Customer) api.Limiter {
	t.Helper()
	policies, err := quota.Parse([]byte(document))
	require.NoError(t, err)
	table := lookup.New()
	for _, c := range customers {
		table.Put(directory.Record{ID: c.ID, Customer: c})
	}
	l := regional.New(regional.Config{Region: "a", Node: "a", Store: store, Peers: peer.Alone("a", "a"), Customers: table})
	t.Cleanup(l.Close)
	l.SetPolicies(quota.NewIndex(quota.Set{Policies: policies}, nil))
	return api.Limiter{Limiter: l}
}

func TestAPolicyWordsOnlyItsOwnDenials(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		capped := &directory.Customer{ID: "capped"}
		capped.SetCap("calls", 0)
		s := nodeWith(t, regional.NewMemory(), `
x-plan: &plan { key: customer, onMissingKey: deny, algorithm: quota, limit: 1/month, meter: calls, overflow: credits, onStoreFailure: closed }
policies:
  - { <<: *plan, id: basic, match: { plan: basic } }
  - { <<: *plan, id: trial, match: { plan: trial }, denial: { message: Upgrade., status: 403 } }
  - { id: credits, key: customer, algorithm: quota, limit: 0, period: lifetime, onStoreFailure: closed, denial: { status: 402 } }`, capped)
		for _, c := range []struct {
			customer, plan string
			status         int
		}{{"kim", "basic", 402}, {"lee", "trial", 403}, {"capped", "trial", 429}, {"", "trial", 429}} {
			var last string
			for i := range 30 {
				res, err := s.Check(t.Context(), &weirv1.CheckRequest{Attributes: map[string]string{"customer": c.customer, "plan": c.plan}})
				require.NoError(t, err)
				if p := headers.Limited(res); i > 0 {
					require.Equal(t, c.status, p.Status, c)
					require.Equal(t, c.status == 403, p.Detail == "Upgrade.", c)
				}
				last = res.GetDecisions()[0].GetSource()
			}
			assert.Equal(t, c.customer != "", last == quota.ByRemembered, c)
		}

		a, err := s.Limiter.Check(t.Context(), regional.Request{Attributes: map[string]string{"customer": "lee", "plan": "trial"}, Cost: 1})
		require.NoError(t, err)
		blocked := a
		blocked.Block = &block.Block{}
		assert.Equal(t, 429, headers.Limited(api.Response(s, nil, blocked)).Status)
		for _, outage := range []string{quota.ByFailure, quota.ByDeadline, quota.ByUnconfirmed} {
			a.Verdicts[0].Source = outage // of the credits
			for _, d := range api.Response(s, nil, a).GetDecisions() {
				assert.Zero(t, d.GetStatus(), outage)
			}
		}
	})
}

type downStore struct{ regional.Store }

func (downStore) Take(_ context.Context, groups ...[]quota.Entry) ([][]quota.Result, error) {
	return make([][]quota.Result, len(groups)), quota.ErrUnavailable
}

func TestWithoutRedisOnlyAWholeLimitWordsItsDenial(t *testing.T) {
	for mode, status := range map[string]int{"local": 403, "local, overdraft: false": 429, "closed": 429} {
		simtime.Test(t, func(t *testing.T) {
			s := nodeWith(t, downStore{regional.NewMemory()},
				`[{ id: p, key: k, algorithm: sliding-log, limit: 1/min, lockFor: 1h, denial: { status: 403 }, onStoreFailure: `+mode+` }]`)
			for i := range 30 {
				res, err := s.Check(t.Context(), &weirv1.CheckRequest{Attributes: map[string]string{"k": "kim"}})
				require.NoError(t, err)
				if i > 0 {
					require.False(t, res.GetAllowed(), mode)
					require.Equal(t, status, headers.Limited(res).Status, mode)
				}
			}
		})
	}
}

func TestTheGuideKeepsASuppliersLimitInTheFirstMinute(t *testing.T) {
	policies := guide.Read(t, "../../../docs/guides/share-an-outside-limit.md").Blocks(t, "yaml")[0]
	simtime.Test(t, func(t *testing.T) {
		s := nodeWith(t, regional.NewMemory(), policies)
		sent := 0
		for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(50 * time.Millisecond) {
			res, err := s.Check(t.Context(), &weirv1.CheckRequest{Attributes: map[string]string{"host": "api.example.com"}, Costs: map[string]int64{"tokens": 500}})
			require.NoError(t, err)
			if res.GetAllowed() {
				sent += 500
			}
		}
		assert.Equal(t, 59_500, sent)
	})
}

func TestALookCanUseTheStoredKey(t *testing.T) {
	kim := &directory.Customer{ID: "kim"}
	kim.Keys = []directory.Key{{Hash: keyhash.Of("old")}, {Hash: keyhash.Of("new")}, {Hash: keyhash.Of("ended"), Ends: time.Unix(1, 0)}}
	s := nodeWith(t, regional.NewMemory(), `[{ id: p, key: apiKey, onMissingKey: deny, limit: 5/day, onStoreFailure: closed }]`, kim)
	_, err := s.Check(t.Context(), &weirv1.CheckRequest{Attributes: map[string]string{"apiKey": headers.HashAPIKey("new")}})
	require.NoError(t, err)

	look := &weirv1.CheckRequest{Attributes: map[string]string{"customer": "kim"}, UseStoredKey: true}
	_, err = s.Check(t.Context(), look)
	require.ErrorContains(t, err, "use_stored_key")
	look.Look = true
	res, err := s.Check(t.Context(), look)
	require.NoError(t, err)
	assert.True(t, res.GetAllowed())
	assert.EqualValues(t, 4, res.GetDecisions()[0].GetRemaining())
	assert.Contains(t, res.GetWarnings()[0], "newest of the customer's 2 API keys")
	assert.Contains(t, res.GetWarnings()[1], "if your checks send it unhashed")

	look.Attributes["apiKey"] = ""
	res, err = s.Check(t.Context(), look)
	require.NoError(t, err)
	assert.Equal(t, "apiKey", res.GetDecisions()[0].GetMissingKey())
}

func TestFullSlotsAskForARetryInASecond(t *testing.T) {
	const slot = "{ id: slots, algorithm: concurrency, limit: 1, onStoreFailure: local }"
	for name, c := range map[string]struct {
		down     bool
		policies string
		want     int64
	}{
		"alone":                {false, slot, 1},
		"without Redis":        {true, slot, 1},
		"beside a longer wait": {false, slot + ", { id: rate, limit: 1/10s, onStoreFailure: local }", 10},
		"no slots at all":      {false, strings.Replace(slot, "1", "0", 1), 0},
	} {
		simtime.Test(t, func(t *testing.T) {
			var store regional.Store = regional.NewMemory()
			if c.down {
				store = downStore{store}
			}
			s := nodeWith(t, store, "["+c.policies+"]")
			_, err := s.Check(t.Context(), &weirv1.CheckRequest{})
			require.NoError(t, err)

			for range 30 { // into a flood
				res, err := s.Check(t.Context(), &weirv1.CheckRequest{})
				require.NoError(t, err)
				require.False(t, res.GetAllowed(), name)
				require.Equal(t, c.want*1000, res.GetRetryAfterMs(), name)
				require.Equal(t, c.want*1000, res.GetDecisions()[0].GetRetryAfterMs(), name)
			}
		})
	}
}
