package lua_test

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/test/testenv/simtime"
	"github.com/weirhq/weir/quota"
)

// take_one.lua and take_tracked.lua, with debts, spending elsewhere and limits and shares that change.
func TestTheShortcutsForOneBucketAgreeWithTheRules(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		w, r := newTwins(t), rand.New(rand.NewPCG(3, 4))
		outcomes := map[bool]int{}
		for bucket := range 20 {
			e := quota.Entry{Key: "rl:{k}:" + strconv.Itoa(bucket)}
			if bucket%2 == 0 {
				e.Tracking = quota.Tracking{Share: 0.1 + r.Float64()/2, Regions: 2 + r.IntN(4)}
			}
			for step := range 60 {
				if step%20 == 0 {
					e.Capacity, e.Refill = 1+50*r.Float64(), 0.1+3*r.Float64()
				}
				if e.Tracking.Enabled() && step%7 == 3 {
					share := 0.1 + r.Float64()/2
					e.Capacity *= share / e.Tracking.Share
					e.Refill *= share / e.Tracking.Share
					e.Tracking = quota.Tracking{Share: share, Regions: e.Tracking.Regions, CapacityShare: share, StoresShare: r.IntN(4) > 0}
				}
				time.Sleep(time.Duration(r.ExpFloat64() * float64([]time.Duration{0, time.Second, 10 * time.Second}[r.IntN(3)])))
				e.Cost = float64(1 + r.IntN(1+r.IntN(30)))
				outcomes[w.takeOne(e)]++
				if r.IntN(8) == 0 {
					w.lend(e, 40*r.Float64()-15, 60*r.Float64())
				}
			}
		}
		require.Greater(t, min(outcomes[true], outcomes[false]), 200)
	})
}

func (w *twins) takeOne(e quota.Entry) (admitted bool) {
	w.t.Helper()
	got := take(w.t, w.stores[0], e)
	general, err := w.stores[1].Take(w.t.Context(), []quota.Entry{e, {Key: "rl:{k}:free", Capacity: 1, Refill: 1}}) // a second entry rules out the shortcut
	require.NoError(w.t, err)
	numbers := func(r quota.Result) []float64 {
		return []float64{r.Left, r.Wait.Seconds(), r.Estimate.Total, r.Estimate.Unreported, r.Estimate.Report}
	}
	require.Equal(w.t, general[0][0].OK, got.OK)
	require.InDeltaSlice(w.t, numbers(general[0][0]), numbers(got), 1e-5)
	require.InDelta(w.t, w.redis[1].TTL(e.Key).Seconds(), w.redis[0].TTL(e.Key).Seconds(), 0.002)
	return got.OK
}

func (w *twins) lend(e quota.Entry, want, spentElsewhere float64) {
	w.t.Helper()
	var tally quota.Tally
	if e.Tracking.Enabled() {
		tally = quota.Tally{Kind: quota.SpentElsewhere, Amount: spentElsewhere}
	}
	for _, store := range w.stores {
		_, err := store.LendTracked(w.t.Context(), quota.Loan{Key: e.Key, Capacity: e.Capacity, Refill: e.Refill, Want: want, Keep: -10}, e.Tracking, tally)
		require.NoError(w.t, err)
	}
}
