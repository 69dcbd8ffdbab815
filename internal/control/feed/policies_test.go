package feed

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/test/testenv/simtime"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/policystore/memory"
	"github.com/weirhq/weir/quota"
)

func TestAnOlderNodeIsSentOneOverrideAtATime(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		rows := memory.New()
		feed := overrideFeed{store: policystore.New(rows), older: true}
		next := func() string {
			var m weirv1.FollowResponse
			require.NoError(t, feed.fill(t.Context(), newReader(newSource(feed.store)), &m))
			return string(m.GetOverrides())
		}
		for _, key := range []string{"kept", "removed"} {
			standing := quota.Override{Policy: "p", Key: []string{key}, Numbers: &quota.Numbers{ResetDay: 2}}
			require.NoError(t, rows.PutOverride(t.Context(), quota.Override{
				Policy: "p", Key: standing.Key, Numbers: &quota.Numbers{Unlimited: true}, Expires: time.Now().UTC().Add(time.Hour), Standing: &standing,
			}))
			require.JSONEq(t, `[{"policy":"p","key":["`+key+`"],"numbers":{"unlimited":true},"expires":"2000-01-01T01:00:00Z"}]`, next())
		}
		require.NoError(t, feed.store.SetOverride(t.Context(), quota.Override{Policy: "p", Key: []string{"removed"}}))
		require.NotContains(t, next(), "numbers")
		time.Sleep(time.Hour)
		require.JSONEq(t, `[{"policy":"p","key":["kept"],"numbers":{"resetDay":2}}]`, next())
		require.Empty(t, next())
	})
}
