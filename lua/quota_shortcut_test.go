package lua_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/model/mark"
	"github.com/weirhq/weir/internal/test/testenv/simtime"
	"github.com/weirhq/weir/quota"
)

// take_quota.lua, in every mode, on records that differ from the usual ones in a few fields.
func TestTheShortcutForOneQuotaAgreesWithTheRules(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		w := newTwins(t)
		r := rand.New(rand.NewPCG(5, 6))

		var general atomic.Bool
		w.redis[0].Server().SetPreHook(func(_ *server.Peer, command string, _ ...string) bool {
			if command == "TIME" { // the shortcut needs no clock
				general.Store(true)
			}
			return false
		})

		shortcuts := map[mark.Trust]int{}
		for customer := range 600 {
			e := randomCharge(r, customer)
			e.Cost = 2
			w.takeQuota(e)
			w.varyRecord(r, e.Key)

			for range 3 {
				varyCharge(r, &e)
				general.Store(false)
				result := w.takeQuota(e)
				if !general.Load() && e.Quota.Wanted.Marks {
					shortcuts[result.Receipt.Marks.Trust]++
				}
			}
		}

		require.Len(t, shortcuts, 4, "the shortcut admits at every level of trust")
		require.Greater(t, min(shortcuts[mark.Fresh], shortcuts[mark.Compared]), 50)
	})
}

func (w *twins) takeQuota(e quota.Entry) quota.Result {
	w.t.Helper()
	got := take(w.t, w.stores[0], e)
	free := quota.Entry{Key: "rl:{k}:free", Capacity: 1, Refill: 1} // a second entry rules out the shortcut
	want, err := w.stores[1].Take(w.t.Context(), []quota.Entry{e, free})
	require.NoError(w.t, err)

	require.Equal(w.t, want[0][0], got)
	w.requireSame(e.Key)
	return got
}

// varyRecord gives a new record random counts and marks, and sometimes one unusual or damaged field.
func (w *twins) varyRecord(r *rand.Rand, key string) {
	set := func(field, value string) {
		for _, redis := range w.redis {
			if value == "" {
				redis.HDel(key, field)
			} else {
				redis.HSet(key, field, value)
			}
		}
	}
	pick := func(values ...string) string { return values[r.IntN(len(values))] }

	set("n", pick("", "", "", "", "1", "1", "1", "restarted", "lowered"))
	set("a", pick("0", "1", "2", "500"))
	set("r", pick("0", "1"))
	set("k", pick("0", "7"))
	set("y", pick("", "", "-1", "2"))
	set("z", pick("", "-1", "1", "3"))
	if r.IntN(3) == 0 {
		former := strconv.Itoa(r.IntN(20))
		set("o", former)
		set("j", former)
	}

	unusual := map[string][]string{
		"h": {"another life"}, "w": {""}, "t": {"p 9"}, "p": {"", " p 9"}, "i": {"", "9", "unlimited"},
		"m": {"", "x"}, "s": {"", "x"}, "r": {"x"}, "k": {"x"}, "a": {"x"}, "o": {"5"}, "x": {"0", "3"},
	}
	if r.IntN(3) == 0 {
		field := pick(slices.Sorted(maps.Keys(unusual))...)
		set(field, pick(unusual[field]...))
	}
}

func varyCharge(r *rand.Rand, e *quota.Entry) {
	e.Cost = float64(r.IntN(2 + r.IntN(60)))

	q := e.Quota
	q.Terms.At = time.Now().Add(time.Duration(r.IntN(3)-1) * time.Second)
	q.Regions = 1 + r.IntN(3)
	q.Force = r.IntN(6) == 0
	q.Cautious = r.IntN(3) == 0
	q.Wanted = mark.Wanted{
		Marks: r.IntN(8) > 0, Claim: r.IntN(3) == 0, Overdraft: r.IntN(4) == 0, Probe: r.IntN(20) == 0, Held: r.Int64N(3),
	}
}
