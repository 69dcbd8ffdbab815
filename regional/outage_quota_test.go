package regional_test

import (
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// paying is four nodes in region a, whose Redis fails, and a ledger.
type paying struct {
	*outages
	ledger      *ledger
	ledgerFails bool
	heal        func()
}

func withPlans(t *testing.T, regions int, policies string, test func(*testing.T, *paying)) {
	t.Helper()
	books := &ledger{records: map[string]quota.Record{}}
	withOutages(t, regions, 4, "- { id: none, key: k, limit: 1/s, onStoreFailure: open }", func(t *testing.T, w *outages) {
		p := &paying{outages: w, ledger: books}
		p.offer(policies)
		test(t, p)
	}, reportingTo(books))
}

func inEachOutage(t *testing.T, policies string, test func(*testing.T, *paying)) {
	t.Helper()
	for _, regions := range []int{1, 3} {
		for _, ledgerFails := range []bool{false, true} {
			t.Run(fmt.Sprintf("%d regions, coordinator down: %t", regions, ledgerFails), func(t *testing.T) {
				withPlans(t, regions, policies, func(t *testing.T, w *paying) {
					w.ledgerFails = ledgerFails
					test(t, w)
				})
			})
		}
	}
}

func (w *paying) offer(policies string) {
	parsed, err := quota.Parse([]byte(policies))
	require.NoError(w.t, err)
	w.apply(parsed...)
}

// isolated reports whether no other copy answers during the outage.
func (w *paying) isolated() bool { return w.ledgerFails && len(w.names) == 1 }

func (w *paying) during(outage func()) {
	time.Sleep(time.Second)
	w.ledger.down.Store(w.ledgerFails)
	w.heal = sync.OnceFunc(w.servers["a"].Refuse())
	outage()
	w.heal()
	w.ledger.down.Store(false)
	time.Sleep(20 * time.Second)
}

func nodeOfA(i int) string { return "a" + strconv.Itoa(1+i%4) }

// passEverywhere sends n checks to each node, on one connection each.
func (w *paying) passEverywhere(n int, deadline time.Duration) int {
	var passed atomic.Int64
	background.Parallel(w.nodes["a"], func(i int, _ *regional.Limiter) {
		for range n {
			passed.Add(int64(w.passAt(nodeOfA(i), customer, 1, deadline)))
			time.Sleep(time.Duration(20+i) * ms)
		}
	})
	return int(passed.Load())
}

// spend charges a cost, and has every node see the balance.
func (w *paying) spend(cost int64) {
	require.True(w.t, w.at("a1", regional.Request{Attributes: customer, Cost: cost}, 0).Allowed)
	for i := range 4 {
		w.at(nodeOfA(i), regional.Request{Attributes: customer}, 0)
	}
}

func (w *paying) settle(node string, a regional.Adjustment) {
	a.Attributes = customer
	_, err := w.node(node).Adjust(w.t.Context(), a)
	require.NoError(w.t, err)
}

// reserveAndSettle makes 40 calls, and settles each on another node.
func (w *paying) reserveAndSettle() (settlements []regional.Adjustment) {
	for i := range 40 {
		a := w.at(nodeOfA(i), regional.Request{Attributes: customer, Cost: 4000}, 0)
		require.True(w.t, a.Allowed, "call %d: %+v", i, a.Verdicts)
		settlements = append(settlements, regional.Adjustment{Extra: 350 - 4000, Receipt: a.Receipt, ID: strconv.Itoa(i)})
		w.settle(nodeOfA(i+1), settlements[i])
	}
	return settlements
}

func TestALocalQuotaGoesOnFromWhatIsLeft(t *testing.T) {
	for _, left := range []int{0, 100} {
		inEachOutage(t, monthly(1000, "onStoreFailure: local"), func(t *testing.T, w *paying) {
			w.spend(int64(1000 - left))
			w.during(func() {
				assert.EqualValues(t, left, w.at("a2", regional.Request{Attributes: customer, Cost: 1, Look: true}, 0).Verdicts[0].Remaining)
				assert.Equal(t, left, w.passEverywhere(100, 0))
				w.offer(monthly(1040, "onStoreFailure: local"))
				assert.Equal(t, 40, w.passEverywhere(100, 0), "after an upgrade")
			})
			assert.Equal(t, 1040, w.ledger.billed())
		})
	}
}

func TestOneConnectionCanUseALocalQuota(t *testing.T) {
	inEachOutage(t, monthly(1000, "onStoreFailure: local"), func(t *testing.T, w *paying) {
		w.during(func() {
			want := 1000
			if w.isolated() {
				want = 250
			}
			assert.Equal(t, want, w.passAt("a1", customer, 1100, 0))
			assert.Equal(t, 1000-want, w.passEverywhere(300, 0))
		})
		assert.Equal(t, 1000, w.ledger.billed())
	})
}

func TestALocalQuotaHoldsForCallersWhoCannotWait(t *testing.T) {
	inEachOutage(t, monthly(1000, "onStoreFailure: local"), func(t *testing.T, w *paying) {
		w.spend(900)
		var passed int
		w.during(func() { passed = w.passEverywhere(300, 20*ms) })
		assert.GreaterOrEqual(t, passed, 100)
		assert.LessOrEqual(t, passed, 110)
		assert.Equal(t, 900+passed, w.ledger.billed())
	})
}

func TestCreditsOutlastACallThatTimesOut(t *testing.T) {
	for _, deadline := range []time.Duration{0, 20 * ms} {
		inEachOutage(t, "- { id: p, key: k, algorithm: quota, limit: 0, period: lifetime, onStoreFailure: local }", func(t *testing.T, w *paying) {
			account := w.any("a").Index().Resolve(customer)[0].Account(customer, time.Now())
			_, _, err := w.ledger.ReportUsage(t.Context(), report.AtOnce, []quota.Usage{{Account: account, Record: quota.Record{Granted: 1e6}}})
			require.NoError(t, err)
			w.spend(1)
			time.Sleep(time.Second)
			w.ledger.down.Store(w.ledgerFails)
			heal := w.servers["a"].hang()
			assert.Equal(t, 3, w.passAt("a2", customer, 3, deadline))
			heal()
			w.ledger.down.Store(false)
			assert.Equal(t, 4, w.ledger.billed())
		})
	}
}

func TestSettlementsWithoutRedisAreBilledOnce(t *testing.T) {
	for _, mode := range []string{"local", "open"} {
		inEachOutage(t, monthly(50_000, "onStoreFailure: "+mode), func(t *testing.T, w *paying) {
			w.during(func() {
				for i, again := range w.reserveAndSettle()[:6] {
					w.settle(nodeOfA(2*i), again)
				}
				w.heal()
				for range 50 { // the reservations reach Redis before their settlements
					assert.True(t, w.at("a3", regional.Request{Attributes: customer, RequireRemaining: true}, 0).Allowed)
					assert.Equal(t, 1, w.passAt("a4", customer, 1, 0))
					time.Sleep(100 * ms)
				}
			})
			assert.Equal(t, 14_050, w.ledger.billed())
		})
	}
}

func TestReportedUsageWithoutRedisIsLimitedAndBilled(t *testing.T) {
	inEachOutage(t, monthly(30_000, "onStoreFailure: local"), func(t *testing.T, w *paying) {
		w.spend(10_000)
		w.during(func() {
			for i := range 30 {
				if w.at(nodeOfA(i), regional.Request{Attributes: customer, RequireRemaining: true}, 0).Allowed {
					w.settle(nodeOfA(i), regional.Adjustment{Extra: 1000})
				}
			}
		})
		assert.Equal(t, 30_000, w.ledger.billed())
	})
}

func TestSettlementsWithoutRedisReturnTokens(t *testing.T) {
	inEachOutage(t, "- { id: p, key: k, limit: 90000/day, onStoreFailure: local }", func(t *testing.T, w *paying) {
		w.during(func() {
			w.settle("a2", w.reserveAndSettle()[0])
			time.Sleep(time.Second)
			for i := range 4 {
				assert.InDelta(t, 76_000, w.at(nodeOfA(i), regional.Request{Attributes: customer}, 0).Verdicts[0].Remaining, 50)
			}
		})
	})
}

func TestARefundWithoutRedisFreesALogAndReachesAnEarlierCheck(t *testing.T) {
	withPlans(t, 1, "- { id: p, key: k, algorithm: sliding-log, limit: 2/hour, onStoreFailure: local }", func(t *testing.T, w *paying) {
		w.spend(1)
		w.during(func() {
			for i := range 10 {
				w.settle(nodeOfA(i), regional.Adjustment{Extra: -1, Refund: true})
				assert.Equal(t, 1, w.passAt(nodeOfA(i+2), customer, 1, 0))
			}
		})
		assert.Equal(t, 2, w.passAt("a1", customer, 3, 0))
	})
}

func TestPausesAddOneWriterForEachNode(t *testing.T) {
	withPlans(t, 1, monthly(1000, "onStoreFailure: local"), func(t *testing.T, w *paying) {
		w.spend(1)
		for range 10 {
			w.during(func() { require.Equal(t, 8, w.passEverywhere(2, 0)) })
		}
		assert.Equal(t, 81, w.ledger.billed())
		w.ledger.mu.Lock()
		defer w.ledger.mu.Unlock()
		for _, r := range w.ledger.records {
			assert.Len(t, r.Writers, 5)
		}
	})
}

func TestAFailoverWhileRedisIsSlowIsBilledOnce(t *testing.T) {
	for _, mode := range []string{"local", "open"} {
		withPlans(t, 1, monthly(1000, "onStoreFailure: "+mode), func(t *testing.T, w *paying) {
			w.spend(1)
			time.Sleep(time.Second)
			once := regional.Request{Attributes: customer, Cost: 1, ID: "once"}
			require.True(t, w.at("a1", once, 0).Allowed)
			time.Sleep(1337 * ms) // between two polls: behind one that hangs, the repeat would never be sent
			heal := w.servers["a"].hang()
			require.True(t, w.at("a2", once, 0).Allowed)
			heal()
			assert.Equal(t, 2, w.ledger.billed())
		})
	}
}

func TestTenThousandCustomersWithoutRedis(t *testing.T) {
	const checks = 15_000
	withPlans(t, 1, monthly(1000, "onStoreFailure: local"), func(t *testing.T, w *paying) {
		var calls, passed atomic.Int64
		w.ledger.delay.Store(new(func([]quota.Usage) {
			calls.Add(1)
			time.Sleep(5 * ms)
		}))
		w.servers["a"].Refuse()
		var callers sync.WaitGroup
		for i := range checks {
			callers.Go(func() { passed.Add(int64(w.passAt(nodeOfA(i), attributes{"k": strconv.Itoa(i % 10_000)}, 1, 0))) })
			time.Sleep(ms)
		}
		callers.Wait()
		time.Sleep(2 * time.Second)
		assert.EqualValues(t, checks, passed.Load())
		assert.Equal(t, checks, w.ledger.used())
		t.Logf("%.2f calls to the ledger per check", float64(calls.Load())/checks)
		assert.Less(t, calls.Load(), int64(checks/4))
	})
}

func TestInventedKeysWithoutRedisDoNotRefillAQuota(t *testing.T) {
	lone(t, monthly(100, "onStoreFailure: local"), nil, func(t *testing.T, node *regional.Limiter, store *faulty) {
		require.Equal(t, 90, admits(t, node, 90))
		store.away.Store(true)
		for i := range 50_000 { // fills the memory for records
			_, err := node.Check(t.Context(), regional.Request{Attributes: attributes{"k": "invented" + strconv.Itoa(i)}, Cost: 101})
			require.NoError(t, err)
		}
		assert.Equal(t, 10, admits(t, node, 100))
	})
}
