package lua

import (
	"context"
	_ "embed" // for the scripts
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/weirhq/weir/quota"
)

var (
	//go:embed take.lua
	take string
	//go:embed lend.lua
	lend string

	takeSHA, lendSHA = sha(take), sha(lend) // as commands take them
	sources          = map[any]string{takeSHA: take, lendSHA: lend}
)

func sha(source string) any { return redis.NewScript(source).Hash() }

// Take takes, for each group of entries, every entry's cost or nothing. The entries of
// a group have different keys in one hash slot. Groups without an answer have nil, and
// the error says why.
func (s *Store) Take(ctx context.Context, groups ...[]quota.Entry) ([][]quota.Result, error) {
	calls, args := make([]*call, len(groups)), make([]any, 0, 9*len(groups))
	for i, entries := range groups {
		first := len(args)
		args = append(args, "evalsha", takeSHA, len(entries))
		for _, e := range entries {
			args = append(args, e.Key)
		}
		for _, e := range entries {
			args = append(args, e.Capacity, e.Refill/1e6, e.Cost, e.Window.Microseconds(), e.Member)
		}
		calls[i] = newCall(ctx, entries[0].Key, args[first:]...)
	}
	err := s.do(ctx, calls...)
	all, results := make([][]quota.Result, len(groups)), make([]quota.Result, 0, len(groups))
	for i, c := range calls {
		if c.err != nil {
			continue
		}
		reply, e := c.Float64Slice()
		if e != nil {
			err = e
			continue
		}
		first := len(results)
		for ; len(reply) > 0; reply = reply[2:] {
			left, wait := reply[0], reply[1]
			results = append(results, quota.Result{OK: wait == 0, Left: left, Wait: time.Duration(max(0, wait) * 1e3)})
		}
		all[i] = results[first:]
	}
	return all, err
}

// Lend moves tokens out of a bucket, or in when Want is negative. It says how
// many, never less than 0, and what is left.
func (s *Store) Lend(ctx context.Context, l quota.Loan) (moved, left float64, err error) {
	c := newCall(ctx, l.Key, "evalsha", lendSHA, 1, l.Key, l.Capacity, l.Refill/1e6, l.Want, l.Part, l.Keep)
	if err := s.do(ctx, c); err != nil {
		return 0, 0, err
	}
	reply, err := c.Float64Slice()
	if err != nil {
		return 0, 0, err
	}
	return reply[0], reply[1], nil
}

// Give takes a member out of a set, with all that it holds. Without one it deletes the key.
func (s *Store) Give(ctx context.Context, key, member string) error {
	c := newCall(ctx, key, "zrem", key, member)
	if member == "" {
		c = newCall(ctx, key, "del", key)
	}
	c.patient = true
	return s.do(ctx, c)
}
