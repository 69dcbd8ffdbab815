package regional_test

import (
	"context"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

var (
	// quick is the limit of the failure scenarios, and hourly one whose refill is small beside its capacity.
	quick  = chaos.Limit{Capacity: 20, Refill: 10}
	hourly = chaos.Limit{Capacity: 360, Refill: 0.1}

	inA, inB, inC, everywhere = []string{"a"}, []string{"b"}, []string{"c"}, []string{"a", "b", "c"}
)

// outage cuts links, and lets gossip and the coordinator react as late as they do in production.
func (w *watched) outage(links []string, d time.Duration) func() {
	return func() {
		time.Sleep(5 * time.Second)
		w.cut(links...)
		time.Sleep(8 * time.Second)
		w.hide(links...)
		time.Sleep(time.Minute)
		for _, l := range append(w.nodes["a"], w.nodes["c"]...) {
			l.SetShares(map[string]float64{"p": 0.5})
		}
		time.Sleep(d - 68*time.Second)
		w.cut()
		w.share(0.5, 0, 0.5)
		time.Sleep(15 * time.Second)
		w.hide()
	}
}

func TestTheOthersTakeOverTheRefillOfALostRegion(t *testing.T) {
	watch(t, quick, quota.Local, func(t *testing.T, w *watched) {
		verdicts := w.during(w.outage(isolated, 70*time.Second), 8, 75*time.Second, inA, inC, []string{"a", "c"})
		t.Logf("%.2f %% denied wrongly", wrongPercent(verdicts))
		assert.LessOrEqual(t, wrongPercent(verdicts), 0.5)
	})
}

func TestEachSideOfAPartitionHasTheWholeRefill(t *testing.T) {
	for name, links := range map[string][]string{"both ways": isolated, "no calls to b": {"ab", "cb"}, "no calls from b": {"ba", "bc"}} {
		watch(t, quick, quota.Open, func(t *testing.T, w *watched) {
			verdicts := w.during(w.outage(links, 150*time.Second), 8, 180*time.Second, inA, inB, inC)
			t.Logf("%s: %.2f %% denied wrongly", name, wrongPercent(verdicts))
			assert.LessOrEqual(t, wrongPercent(verdicts), 2.0, name)
			for _, region := range w.names {
				assert.Empty(t, w.silentIn(region), name)
			}
		})
	}
}

func TestASideAdmitsAtMostTheWholeLimit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		store func(testing.TB) regional.Store
		quota.Policy
		capacity int64
	}{
		"scripts":       {onScripts, quota.Policy{}, 20},
		"with estimate": {inMemory, quota.Policy{}, 300},
		"leased":        {inMemory, quota.Policy{Enforcement: quota.Leased}, 60},
		"sub-buckets":   {inMemory, quota.Policy{SubBuckets: 4}, 60},
	} {
		c.OnStoreFailure, c.Numbers = quota.Local, quota.Numbers{Capacity: &c.capacity, RefillPerSecond: 10}
		watchOn(t, c.store, c.Policy, func(t *testing.T, w *watched) {
			w.share(0.5, 0.3, 0.2)
			time.Sleep(time.Second)
			w.cut(isolated...)
			time.Sleep(25 * time.Second)
			for _, v := range w.during(func() {}, 20, 10*time.Second, inB, []string{"a", "c"}) {
				assert.Zero(t, v.Excess, name)
				assert.Greater(t, v.Allowed, 95, name)
			}
			w.cut()
			time.Sleep(time.Second)
			assert.Zero(t, w.customer(30, 4*time.Second, everywhere...).Excess, "%s: the refill was given back", name)
		})
	}
}

func TestNoTakeover(t *testing.T) {
	for name, c := range map[string]struct {
		mode  string
		fault func(*watched)
	}{
		"a closed policy":        {quota.Closed, func(w *watched) { w.cut(isolated...) }},
		"another region hears b": {quota.Open, func(w *watched) { w.cut("ab", "ba") }},
		"answers come late": {quota.Open, func(w *watched) {
			for range 3 { // ends at a round trip of 4.6 s
				w.change(func() { w.slow += 1500 * time.Millisecond })
				time.Sleep(5 * time.Second)
			}
		}},
		"answers come at random": {quota.Open, func(w *watched) {
			for r, n := rand.New(rand.NewPCG(1, 1)), 0; n < 200; n++ {
				w.change(func() { w.slow = time.Duration(r.Int64N(int64(1900 * time.Millisecond))) })
				time.Sleep(100 * time.Millisecond)
			}
		}},
	} {
		watch(t, quick, c.mode, func(t *testing.T, w *watched) {
			time.Sleep(time.Second)
			assert.Zero(t, w.during(func() { c.fault(w) }, 45, 20*time.Second, everywhere)[0].Excess, name)
		})
	}
}

// A customer drains an hourly limit, waits, and tries again in each outage. Ten outages of 5 s are worth 5 tokens.
func TestAFlappingLinkHandsOutNoFreshBursts(t *testing.T) {
	watch(t, hourly, quota.Open, func(t *testing.T, w *watched) {
		admitted, began := 0, time.Now()
		drain := func() {
			for _, region := range w.names {
				for w.allowed(t, region, "greedy") {
					admitted++
				}
			}
		}
		drain()
		var silence time.Duration
		for range 10 {
			time.Sleep(time.Minute)
			cut := time.Now()
			w.cut(isolated...)
			time.Sleep(4 * time.Second)
			require.Equal(t, inB, w.silentIn("a"))
			drain()
			w.cut()
			silence += time.Since(cut) + time.Second
		}
		assert.LessOrEqual(t, float64(admitted), hourly.Capacity+hourly.Refill*(time.Since(began)+2*silence).Seconds())
	})
}

func TestAFlappingLinkStaysWithinTheLimitOfEachSide(t *testing.T) {
	for _, down := range []time.Duration{time.Second, 3 * time.Second, 6 * time.Second} {
		watch(t, quick, quota.Open, func(t *testing.T, w *watched) {
			const d = 45 * time.Second
			var silence time.Duration
			v := w.during(func() {
				for began := time.Now(); time.Since(began) < d; time.Sleep(3 * time.Second) {
					w.cut(isolated...)
					time.Sleep(down)
					w.cut()
					if down > 2*time.Second {
						silence += down
					}
				}
			}, 45, d, everywhere)[0]
			t.Logf("down for %v: %d admitted, %d by one bucket", down, v.Allowed, v.Central)
			assert.LessOrEqual(t, float64(v.Allowed), quick.Capacity+quick.Refill*(d+time.Second+silence).Seconds(), down)
		})
	}
}

func (w *watched) allowed(t *testing.T, region, key string) bool {
	t.Helper()
	a, err := w.any(region).Check(context.Background(), regional.Request{Attributes: map[string]string{"k": key}, Cost: 1})
	require.NoError(t, err)
	return a.Allowed
}

func TestARegionThatNeverMetTheOthersServesAsIfCutOff(t *testing.T) {
	for mode, refill := range map[string]float64{quota.Local: 10, quota.Closed: 10.0 / 3} {
		watch(t, quick, mode, func(t *testing.T, w *watched) {
			w.cut(isolated...)
			w.hide(isolated...)
			w.share(0.5, 0, 0.5)
			time.Sleep(4 * time.Second)
			verdicts := w.during(func() {}, 30, 10*time.Second, inB, []string{"a", "c"})
			assert.InDelta(t, 20.0/3+10*refill, verdicts[0].Allowed, 3, mode)
			assert.Zero(t, verdicts[1].Excess, "%s: the others have nothing to take over", mode)
		})
	}
}

func TestADrainingRegionHoldsNothingAndAnswersRightly(t *testing.T) {
	bucket := quota.Numbers{Capacity: new(int64(20)), RefillPerSecond: 0.01}
	for name, p := range map[string]quota.Policy{
		"bucket":       {Numbers: bucket},
		"never waits":  {Numbers: bucket, BorrowWait: new(quota.Duration(0))},
		"small bucket": {Numbers: quota.Numbers{Capacity: new(int64(1)), RefillPerSecond: 0.01}},
		"log":          {Algorithm: quota.SlidingLog, Numbers: quota.Numbers{Limit: new(int64(20)), Window: quota.Duration(time.Hour)}},
	} {
		p.OnStoreFailure = quota.Closed
		watchOn(t, inMemory, p, func(t *testing.T, w *watched) {
			w.list(quota.RegionDraining)
			w.each(func(l *regional.Limiter) { l.SetShares(nil) })
			want := 20
			if name == "small bucket" {
				want = 1
			}
			drain := func(key string, regions ...string) (admitted int) {
				for _, region := range regions {
					for w.allowed(t, region, key) {
						admitted++
					}
				}
				return admitted
			}
			for key := range 6 {
				assert.Equal(t, want, drain(strconv.Itoa(key), "b", "a", "c"), name)
			}
			assert.Equal(t, want, drain("only in b", "b"), name)
			w.cut(isolated...) // b is stopped, and gossip has not noticed
			for key := range 6 {
				assert.Equal(t, want, drain("later"+strconv.Itoa(key), "a", "c"), name)
			}
			time.Sleep(5 * time.Second)
			assert.Empty(t, w.silentIn("a"), name)
		})
	}
}
