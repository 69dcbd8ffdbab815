package lua_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/quota"
)

func TestARecordWithoutUsageOrGrantExpires(t *testing.T) {
	s, client := standalone(t)
	ctx := t.Context()
	charge := func(i int, limit int64) quota.Entry {
		account := quota.Account{Key: "rl:{" + strconv.Itoa(i) + "}:credits#quota:lifetime", Policy: "credits", Limit: limit}
		return quota.Entry{Key: account.Key, Cost: 1, Quota: &quota.Charge{Account: account, Region: "eu", Regions: 1, Cautious: true}}
	}
	require.NoError(t, client.HSet(ctx, charge(0, 0).Key, "w", "eu@1", "s", 0, "r", 0, "o", 0, "k", 0, "a", 0, "c", "/x", "t", "credits 0").Err(), "as older versions left it")
	for i := range 1000 {
		e := charge(i, 0)
		require.False(t, take(t, s, e).OK)
		_, err := s.UpdateRecord(ctx, quota.Update{Account: e.Quota.Account, Merge: quota.Record{Compared: true}})
		require.NoError(t, err)
		require.InDelta(t, quota.EmptyRecordLifetime.Minutes(), client.TTL(ctx, e.Key).Val().Minutes(), 1)
		require.False(t, take(t, s, e).Receipt.Uncompared)
	}

	require.True(t, take(t, s, charge(1, 5)).OK)
	_, err := s.UpdateRecord(ctx, quota.Update{Account: charge(2, 0).Quota.Account, Merge: quota.Record{Granted: 5}})
	require.NoError(t, err)
	for i := 1; i <= 2; i++ {
		assert.Equal(t, time.Duration(-1), client.TTL(ctx, charge(i, 0).Key).Val(), "usage and grants stay")
	}
}
