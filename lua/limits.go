package lua

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/internal/model/take"
	"github.com/weirhq/weir/internal/redisclient"
	"github.com/weirhq/weir/quota"
)

const (
	// maxTakeOne is the largest capacity whose billionths are exact in take_one.lua and take_tracked.lua.
	maxTakeOne = 1e6
	// maxTTLMillis bounds the TTL of a bucket that never refills.
	maxTTLMillis = 1e12
)

// Take takes, for each group of entries, every entry's cost or nothing. The entries of a
// group have different keys in one hash slot. Groups that failed have nil results, and
// the error is a quota.GroupErrors.
func (s *Store) Take(ctx context.Context, groups ...[]quota.Entry) ([][]quota.Result, error) {
	return s.take(ctx, groups, nil)
}

// homeChecks has an element for each entry, as in home.Store.Take. It is nil if no bucket can have a home.
type homeChecks []*home.Check

// cut separates the elements of the first n entries from the others.
func (c homeChecks) cut(n int) (first, rest homeChecks) {
	if c == nil {
		return nil, nil
	}
	return c[:n], c[n:]
}

func (c homeChecks) of(entry int) *home.Check {
	if c == nil {
		return nil
	}
	return c[entry]
}

// blank returns checks in the same places, for a reply that the caller no longer waits for.
func (c homeChecks) blank() homeChecks {
	blank := slices.Clone(c)
	for i := range blank {
		if blank[i] != nil {
			blank[i] = &home.Check{}
		}
	}
	return blank
}

func (s *Store) take(ctx context.Context, groups [][]quota.Entry, checks homeChecks) ([][]quota.Result, error) {
	calls := make([]*redisclient.Call, len(groups))
	args := make([]any, 0, 8*len(groups)+9*len(checks))
	var own homeChecks
	rest := checks
	for i, entries := range groups {
		first := len(args)
		own, rest = rest.cut(len(entries))
		args = appendTake(args, entries, own)
		calls[i] = redisclient.NewCall(ctx, entries[0].Key, args[first:]...)
		calls[i].Patient = slices.ContainsFunc(entries, func(e quota.Entry) bool { return e.Quota != nil && e.Quota.Patient })
		calls[i].Divisible = len(entries) > 1 && entries[0].MaxWait == 0 && take.IsDivisible(ctx)
	}
	_ = s.client.Do(ctx, calls...) // each call has its own error

	all := make([][]quota.Result, len(groups))
	results := make([]quota.Result, 0, len(groups))
	var failures quota.GroupErrors
	for i, c := range calls {
		own, checks = checks.cut(len(groups[i]))
		err := c.Err()
		if err == nil {
			if more, ok := appendResults(results, c.Reply(), groups[i], own); ok {
				all[i] = more[len(results):]
				results = more
				continue
			}
			err = s.malformed(ctx, c)
		} else if c.Late() {
			blank := own.blank()
			err = &take.LateError{Err: err, Await: s.lateResults(ctx, c, groups[i], blank), Homes: blank}
		}
		if failures == nil {
			failures = make(quota.GroupErrors, len(groups))
		}
		failures[i] = err
	}
	if failures != nil {
		return all, failures
	}
	return all, nil
}

// lateResults returns a function that waits for the reply to a call that has timed out.
func (s *Store) lateResults(ctx context.Context, c *redisclient.Call, entries []quota.Entry, checks homeChecks) func(context.Context) ([]quota.Result, error) {
	results := sync.OnceValues(func() ([]quota.Result, error) {
		if results, ok := appendResults(nil, c.Reply(), entries, checks); ok {
			return results, nil
		}
		return nil, s.malformed(ctx, c)
	})
	return func(ctx context.Context) ([]quota.Result, error) {
		if err := c.AwaitLate(ctx); err != nil {
			return nil, err
		}
		return results()
	}
}

// appendTake appends the command for one group.
func appendTake(args []any, entries []quota.Entry, checks homeChecks) []any {
	if entries[0].MaxWait > 0 {
		return appendTurn(args, entries)
	}
	if e := &entries[0]; oneBucket(entries) && e.Cost > 0 {
		switch c := checks.of(0); {
		case c != nil && c.Capacity < maxTakeOne:
			return append(appendFollowing(append(args, "evalsha", takeFollowSHA, 1, e.Key), e, c), millisToFill(c.Capacity, c.Refill))
		case c != nil:
		case !e.Tracking.Enabled() && e.Capacity <= maxTakeOne:
			return append(args, "evalsha", takeOneSHA, 1, e.Key, argument(e.Capacity), e.Refill/1e6, argument(e.Cost), refillMillis(e))
		case e.Tracking.Enabled() && e.Capacity/e.Tracking.Share < maxTakeOne:
			return append(appendBucket(append(args, "evalsha", takeTrackedSHA, 1, e.Key), e), refillMillis(e))
		}
	}
	script := takeScript(entries, checks)
	args = append(args, "evalsha", script, len(entries))
	for i := range entries {
		args = append(args, entries[i].Key)
	}
	for i := range entries {
		switch e := &entries[i]; {
		case checks.of(i) != nil:
			args = appendFollowing(args, e, checks[i])
		case e.Quota != nil:
			args = append(args, "quota", e.Quota.Account.Limit-e.Quota.Wanted.Held, argument(e.Cost), e.Quota.Regions, quotaMode(e.Quota))
			args = appendTerms(appendAccount(args, e.Quota.Region, &e.Quota.Account), &e.Quota.Terms)
			if e.Quota.Terms.Known() {
				args = append(args, includedArgument(new(e.Quota.Terms.Included())), e.Quota.Final, e.Quota.Wanted.Claim)
			} else {
				args = append(args, "", false, false)
			}
		case e.Note != "":
			args = append(args, "note", e.Capacity, e.Cost, refillMillis(e), e.Note)
		case e.Window > 0:
			args = append(args, "set", e.Capacity, e.Cost, e.Window.Microseconds(), e.Member, e.LockFor.Microseconds())
		default:
			args = appendBucket(args, e)
		}
	}
	if script == takeRoutineSHA {
		c := cmp.Or(checks...)
		args = append(args, millisToFill(c.Capacity, c.Refill))
	}
	return args
}

// argument passes a whole number as an integer, which has the same text and is cheaper to format.
func argument(x float64) any {
	if whole := int64(x); float64(whole) == x {
		return whole
	}
	return x
}

func oneBucket(entries []quota.Entry) bool {
	return len(entries) == 1 && entries[0].Window == 0 && entries[0].Quota == nil && entries[0].Note == ""
}

func quotaMode(c *quota.Charge) any {
	switch {
	case c.Wanted.Probe:
		return "probe"
	case c.Force:
		return "force"
	case c.Cautious:
		return "cautious"
	case c.Wanted.Overdraft:
		return "overdraft"
	}
	return ""
}

func appendTurn(args []any, entries []quota.Entry) []any {
	args = append(args, "evalsha", turnSHA, len(entries))
	for i := range entries {
		args = append(args, entries[i].Key)
	}
	for i := range entries {
		e := &entries[i]
		args = append(args, e.Capacity, e.Cost, e.Refill/1e6, e.MaxWait.Microseconds())
	}
	return args
}

func appendBucket(args []any, e *quota.Entry) []any {
	return append(args, "bucket", argument(e.Capacity), argument(e.Cost), e.Refill/1e6, e.Tracking.Share, e.Tracking.Regions, shareArgument(e.Tracking))
}

// shareArgument returns the share that a part stores, in billionths, so that shortcuts can compare
// it as text. It is empty for a part that stores none.
func shareArgument(t quota.Tracking) any {
	if !t.StoresShare {
		return ""
	}
	return int64(math.Round(t.CapacityShare * 1e9))
}

func appendFollowing(args []any, e *quota.Entry, c *home.Check) []any {
	return appendFollow(append(args, "follow", argument(e.Capacity), argument(e.Cost)), e.Refill, e.Tracking, &c.Terms)
}

// refillMillis is the TTL of a bucket without debt.
func refillMillis(e *quota.Entry) int64 { return millisToFill(e.Capacity, e.Refill) }

func millisToFill(capacity, refill float64) int64 {
	if millis := 1e3 * capacity / refill; millis < maxTTLMillis {
		return int64(millis) + 1
	}
	return maxTTLMillis
}

// takeScript returns the shortest script for a group. Redis runs its definitions on every call.
func takeScript(entries []quota.Entry, checks homeChecks) any {
	if i := slices.IndexFunc(checks, func(c *home.Check) bool { return c != nil }); i >= 0 {
		if len(entries) == 2 && entries[1-i].Quota != nil && entries[i].Cost > 0 && checks[i].Capacity < maxTakeOne {
			return takeRoutineSHA
		}
		return takeAnySHA
	}

	if e := &entries[0]; len(entries) == 1 && e.Quota != nil && e.Cost > 0 && e.Quota.Terms.Known() && !e.Quota.Wanted.Probe {
		return takeOneQuotaSHA
	}

	var buckets, quotas int
	for i := range entries {
		if entries[i].Quota != nil || entries[i].Note != "" {
			quotas++
		} else if entries[i].Window == 0 {
			buckets++
		}
	}
	switch len(entries) {
	case buckets:
		return takeBucketsSHA
	case quotas:
		return takeQuotasSHA
	}
	return takeSHA
}

// Lend moves tokens out of a bucket, or into it when Want is negative. It returns how
// many moved, which is never negative, and how many are left.
func (s *Store) Lend(ctx context.Context, l quota.Loan) (moved, left float64, err error) {
	b, err := s.LendTracked(ctx, l, quota.Tracking{}, quota.Tally{})
	return b.Moved, b.Left, err
}

// LendTracked is Lend that also applies a tally to the bucket's estimate.
func (s *Store) LendTracked(ctx context.Context, l quota.Loan, tracking quota.Tracking, tally quota.Tally) (quota.Balance, error) {
	c := redisclient.NewCall(ctx, l.Key, "evalsha", lendSHA, 1, l.Key, l.Capacity, l.Refill/1e6, l.Want, l.Part, l.Keep,
		tracking.Share, tracking.Regions, string(tally.Kind), tally.Amount, l.NotIntoDebt, shareArgument(tracking))
	if err := s.client.Do(ctx, c); err != nil {
		if c.Late() {
			err = lateReply(c, err, func() (quota.Balance, error) { return s.balance(ctx, c, tracking) })
		}
		return quota.Balance{}, err
	}
	return s.balance(ctx, c, tracking)
}

// balance reads the reply of lend.lua.
func (s *Store) balance(ctx context.Context, c *redisclient.Call, tracking quota.Tracking) (quota.Balance, error) {
	n := numbersOf(c.Reply())
	b := quota.Balance{Moved: n.fraction(), Left: n.fraction(), Estimate: n.estimate(tracking)}
	if !n.complete() {
		return quota.Balance{}, s.malformed(ctx, c)
	}
	return b, nil
}

// Give removes a member from a set. Without a member it deletes the key.
func (s *Store) Give(ctx context.Context, key, member string) error {
	c := redisclient.NewCall(ctx, key, "zrem", key, member)
	if member == "" {
		c = redisclient.NewCall(ctx, key, "unlink", key) // DEL would block Redis on a long log
	}
	c.Patient = true
	return s.client.Do(ctx, c)
}

// FreeNewest removes the newest entry of a sliding log and reports whether it was within the window.
func (s *Store) FreeNewest(ctx context.Context, key string, window time.Duration) (bool, error) {
	c := redisclient.NewCall(ctx, key, "evalsha", freeSHA, 1, key, window.Microseconds())
	c.Patient = true
	if err := s.client.Do(ctx, c); err != nil {
		return false, err
	}
	removed, ok := c.Reply().(int64)
	if !ok {
		return false, s.malformed(ctx, c)
	}
	return removed > 0, nil
}
