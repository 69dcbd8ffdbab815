package regional_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/regional"
)

// advised is a request at the time when it was told to proceed.
type advised struct {
	regional.Request
	worker int
	at     time.Duration
}

// work lets workers in all regions check and wait for a minute. Every check must be admitted.
func (w *world) work(t *testing.T, workers int, next func(worker int, random *rand.Rand) regional.Request) (turns []advised) {
	t.Helper()
	w.distances = map[string]time.Duration{"ab": 35 * time.Millisecond, "ac": 75 * time.Millisecond, "bc": 115 * time.Millisecond}
	began := time.Now()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for worker := range workers {
		wg.Go(func() {
			for random := rand.New(rand.NewPCG(1, uint64(worker))); ; {
				r := next(worker, random)
				r.Attributes, r.MaxWait, r.ID = customer, time.Minute, strconv.Itoa(random.Int())
				a, err := w.any(w.names[worker%3]).Check(t.Context(), r)
				time.Sleep(a.Wait)
				if !assert.NoError(t, err) || !assert.True(t, a.Allowed) || time.Since(began) >= time.Minute {
					return
				}
				mu.Lock()
				turns = append(turns, advised{r, worker, time.Since(began)})
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return turns
}

// spentWithin requires every interval to hold at most the burst and its refill, and returns the total.
func spentWithin(t *testing.T, turns []advised, burst, perSecond float64, cost func(advised) int64) (total float64) {
	t.Helper()
	const rounding = 10 * time.Microsecond
	for i, first := range turns {
		sum := 0.0
		for _, last := range turns[i:] {
			if sum += float64(cost(last)); sum > burst+perSecond*(last.at-first.at+rounding).Seconds() {
				t.Fatalf("%v were advised from %s to %s", sum, first.at, last.at)
			}
		}
		total = max(total, sum)
	}
	return total
}

func plainCost(a advised) int64 { return a.Cost }

func turnsByWorker(turns []advised, workers int) []int {
	counts := make([]int, workers)
	for _, turn := range turns {
		counts[turn.worker]++
	}
	return counts
}

func TestTwentyWorkersShareALimitInTurn(t *testing.T) {
	onBothStores(t, policyWith(`limit: "5/s, burst 1", maxWait: 30s`), func(t *testing.T, w *world) {
		turns := w.work(t, 20, func(int, *rand.Rand) regional.Request { return regional.Request{Cost: 1} })
		counts := turnsByWorker(turns, 20)
		t.Log(len(turns), "admissions:", counts)
		assert.GreaterOrEqual(t, spentWithin(t, turns, 1, 5, plainCost), 0.98*300)
		// The first admission is the burst. Its worker joins the line before distant workers arrive.
		for i := 1; i+20 <= len(turns); i++ {
			require.Equal(t, slices.Repeat([]int{1}, 20), turnsByWorker(turns[i:i+20], 20), "any 20 turns go to 20 workers")
		}
		assert.LessOrEqual(t, w.regionCalls.Load(), int64(14*(slices.Max(counts)+1)), "one call for each check outside the home region")
	})
}

func TestALargeCostGetsItsTurn(t *testing.T) {
	onBothStores(t, policyWith(`limit: "5/s, burst 10", maxWait: 30s`), func(t *testing.T, w *world) {
		w.ask(t, "a", regional.Request{Cost: 10}) // the burst would go to whoever is nearest
		costs := append(slices.Repeat([]int64{1}, 19), 5)
		turns := w.work(t, 20, func(worker int, _ *rand.Rand) regional.Request { return regional.Request{Cost: costs[worker]} })
		counts := turnsByWorker(turns, 20)
		t.Log(counts)
		assert.GreaterOrEqual(t, spentWithin(t, turns, 10, 5, plainCost), 0.98*300)
		assert.LessOrEqual(t, slices.Max(counts)-slices.Min(counts), 1)
	})
}

// Small requests behind a large one must not all go at once when its tokens have refilled.
func TestRequestsAndTokensHaveOneTurn(t *testing.T) {
	onBothStores(t, `policies:
  - { id: requests, limit: "5/s, burst 1", maxWait: 1m, onStoreFailure: closed }
  - { id: tokens, unit: tokens, limit: "500/s, burst 2000", maxWait: 1m, onStoreFailure: closed }`, func(t *testing.T, w *world) {
		turns := w.work(t, 12, func(_ int, random *rand.Rand) regional.Request {
			return regional.Request{Cost: 1, Costs: map[string]int64{"tokens": []int64{1, 1, 20, 1500}[random.IntN(4)]}}
		})
		spentWithin(t, turns, 1, 5, plainCost)
		assert.Greater(t, spentWithin(t, turns, 2000, 500, func(a advised) int64 { return a.Costs["tokens"] }), 0.9*60*500)
	})
}

// turnOf returns the wait of a check in whole minutes, or "denied".
func (w *world) turnOf(t *testing.T, r regional.Request) string {
	t.Helper()
	a := w.ask(t, "a", r)
	if time.Sleep(time.Second); !a.Allowed { // costs are returned in the background
		assert.Zero(t, a.Wait)
		return "denied"
	}
	return fmt.Sprintf("%.0fm", a.Wait.Minutes())
}

var willingToWait = regional.Request{MaxWait: time.Hour}

func TestAWaitIsBoundedByBothMaxima(t *testing.T) {
	onBothStores(t, policyWith("limit: 1/m, maxWait: 2m"), func(t *testing.T, w *world) {
		assert.Equal(t, "0m", w.turnOf(t, regional.Request{}))
		assert.Equal(t, "denied", w.turnOf(t, regional.Request{}))
		assert.Equal(t, "denied", w.turnOf(t, regional.Request{MaxWait: 30 * time.Second}))
		assert.Equal(t, regional.Never, w.ask(t, "b", regional.Request{MaxWait: time.Hour, Cost: 2}).Verdicts[0].Wait)
		assert.Equal(t, "1m", w.turnOf(t, regional.Request{MaxWait: time.Hour, Look: true}))
		assert.Equal(t, "1m", w.turnOf(t, willingToWait), "none of those cost anything")
		assert.Equal(t, "2m", w.turnOf(t, willingToWait))
		assert.InDelta(t, 3, w.ask(t, "c", willingToWait).Verdicts[0].Wait.Minutes(), 0.2)
	})
}

func TestARefundFreesNoTurnThatIsTaken(t *testing.T) {
	onBothStores(t, policyWith("limit: 1/m, maxWait: 1h"), func(t *testing.T, w *world) {
		refund := func(region string) float64 {
			return -w.adjust(t, region, regional.Adjustment{Extra: -1, Refund: true})[0].Extra
		}
		w.turnOf(t, willingToWait)
		assert.InDelta(t, 1, refund("b"), 0.1, "nobody waits")
		assert.Equal(t, "0m", w.turnOf(t, willingToWait))
		for i, region := range w.names {
			assert.Equal(t, fmt.Sprint(i+1, "m"), w.turnOf(t, willingToWait))
			assert.Zero(t, refund(region))
		}
	})
}

func TestALineAndOtherLimitsAreChargedTogetherOrNotAtAll(t *testing.T) {
	for _, other := range []string{
		"limit: 1/day", "limit: 1/day, maxWait: 1h", "algorithm: sliding-log, limit: 1/day",
		"algorithm: concurrency, limit: 1, lease: 1h", "algorithm: quota, limit: 1, period: year",
	} {
		t.Run(other, func(t *testing.T) {
			onBothStores(t, `policies:
  - { id: line, limit: 1/m, maxWait: 2m, onStoreFailure: closed }
  - { id: other, key: k, onStoreFailure: closed, `+other+` }`, func(t *testing.T, w *world) {
				turn := func(user, id string) string {
					return w.turnOf(t, regional.Request{Attributes: attributes{"k": user}, ID: id, MaxWait: time.Hour})
				}
				assert.Equal(t, "0m", turn("anna", "1"))
				assert.Equal(t, "1m", turn("ben", "2"))
				assert.Equal(t, "denied", turn("ben", "3"))
				assert.Equal(t, "2m", turn("cleo", "2"), "the denial took no turn, and another customer's id is no repeat")
				assert.Equal(t, "1m", turn("ben", "2"), "a repeat has the turn of the first check")
				assert.Equal(t, "denied", turn("dora", "4"))
				time.Sleep(time.Minute)
				assert.Equal(t, "2m", turn("dora", "5"), "the full line cost her nothing")
				time.Sleep(time.Minute)
				assert.Equal(t, "denied", turn("dora", "4"))
			})
		})
	}
}

func TestALineWithoutItsStore(t *testing.T) {
	for mode, want := range map[string][]string{"local": {"0m", "6m"}, "open": {"0m", "0m"}, "closed": {"denied", "denied"}} {
		inWorld(t, "policies: [{ id: p, limit: 1/m, maxWait: 1h, onStoreFailure: "+mode+" }]", func(t *testing.T, w *world) {
			for _, region := range w.names {
				w.setAway(region, true)
			}
			for i, turn := range want { // one of six nodes has a sixth of the rate
				got := "denied"
				if a := w.check(t, regional.Request{MaxWait: time.Hour, ID: strconv.Itoa(i)}); a.Allowed {
					got = fmt.Sprintf("%.0fm", a.Wait.Minutes())
				}
				assert.Equal(t, turn, got, mode)
			}
		})
	}
}

func TestAShadowLineMakesNobodyWait(t *testing.T) {
	inWorld(t, policyWith("limit: 1/m, maxWait: 1m, shadow: true"), func(t *testing.T, w *world) {
		for _, wouldPass := range []bool{true, true, false} {
			a := w.ask(t, "a", willingToWait)
			require.True(t, a.Allowed)
			assert.Zero(t, a.Wait)
			assert.Equal(t, wouldPass, a.Verdicts[0].Allowed)
		}
	})
}
