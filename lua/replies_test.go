package lua_test

import (
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/proto"
	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/lua"
	"github.com/weirhq/weir/quota"
)

func TestAMalformedReplyIsAStoreError(t *testing.T) {
	redis := single(t)
	s := open(t, lua.Options{Addrs: []string{redis.Addr()}})
	bucket := quota.Entry{Key: "{k}b", Capacity: 10, Refill: 1, Cost: 1}
	log := quota.Entry{Key: "{k}l", Capacity: 3, Window: time.Minute, Member: "m", Cost: 1}
	record := quotaEntry("{k}q", 10, 1)
	require.True(t, take(t, s, bucket).OK)

	taking := func(entries ...quota.Entry) func() error {
		return func() error { _, err := s.Take(t.Context(), entries); return err }
	}
	lending := func() error {
		_, _, err := s.Lend(t.Context(), quota.Loan{Key: "k", Capacity: 10, Want: 3})
		return err
	}
	freeing := func() error { _, err := s.FreeNewest(t.Context(), "k", time.Minute); return err }
	updating := func() error {
		_, err := s.UpdateRecord(t.Context(), quota.Update{Account: quota.Account{Key: "k"}})
		return err
	}
	zero := proto.Int(0)
	for name, c := range map[string]struct {
		call  func() error
		reply string
	}{
		"a wait as text":            {taking(log), proto.Array(zero, proto.String("59000000"), zero, zero, zero, zero)},
		"a missing wait":            {taking(log), proto.Array(zero, proto.Nil, zero, zero, zero, zero)},
		"too few values":            {taking(log), proto.Ints(0, 0)},
		"too many values":           {taking(log), proto.Ints(0, 0, 0, 0, 0, 0, 0)},
		"no value":                  {taking(log), proto.Nil},
		"one number for two limits": {taking(bucket, log), zero},
		"billionths as text":        {taking(bucket), proto.String("9000000000")},
		"a status":                  {taking(bucket), proto.Inline("OK")},
		"a charge without a writer": {taking(record), proto.String("9 1 64 1 0")},
		"a charge with a fraction":  {taking(record), proto.String("9.0 1 64 1 0 a@1")},
		"one charge for two limits": {taking(record, bucket), proto.String("9 1 64 1 0 a@1")},
		"three texts for two":       {taking(bucket, bucket), proto.String("9.0e-9 1\x009.0e-9 1\x009.0e-9 1")},
		"a value for a log":         {taking(log), proto.String("9.0e-9 1")},
		"a number for a quota":      {taking(record), zero},
		"three replies for two":     {taking(bucket, bucket), proto.Ints(0, 0, 0)},
		"a loan as text":            {lending, proto.Array(proto.String("3000000000"), zero, zero, zero, zero)},
		"a loan with an exponent":   {lending, proto.Array(proto.String("3e+09"), zero, zero, zero, zero)},
		"a count as text":           {freeing, proto.String("1.0")},
		"a field without its value": {updating, proto.Strings("returned", "0", "s")},
		"a number for a record":     {updating, zero},
	} {
		redis.Server().SetPreHook(func(peer *server.Peer, command string, _ ...string) bool {
			if command == "EVALSHA" {
				peer.WriteRaw(c.reply)
			}
			return command == "EVALSHA"
		})
		err := c.call()
		require.ErrorContains(t, err, "unexpected script reply", name)
		require.ErrorIs(t, err, quota.ErrUnavailable, name)
		require.NotErrorIs(t, err, quota.ErrNotApplied, name)
	}
}
