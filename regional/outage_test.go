package regional_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// The rules are those of regional/internal/fallback.

const (
	slowBucket = "capacity: 20, refillPerDay: 1"
	dailyLog   = "algorithm: sliding-log, limit: 20/day"
	// told is a little longer than a node may keep its charges to itself.
	told = 101 * time.Millisecond
)

func localPolicy(fields string) string {
	return "- { id: p, key: k, onStoreFailure: local, " + fields + " }\n"
}

func eachAlgorithm(t *testing.T, test func(t *testing.T, numbers string)) {
	t.Helper()
	t.Parallel()
	t.Run("bucket", func(t *testing.T) { test(t, slowBucket) })
	t.Run("log", func(t *testing.T) { test(t, dailyLog) })
}

// homedIn returns a subject whose fixed home is in a region.
func (w *outages) homedIn(region string, skip int) attributes {
	for i := 0; ; i++ {
		subject := attributes{"k": strconv.Itoa(i)}
		if regional.Pick(w.names, quota.Slot(w.node("a1").Index().Resolve(subject)[0].Key)) != region {
			continue
		}
		if skip == 0 {
			return subject
		}
		skip--
	}
}

func TestWithoutRedisOneNodeAdmitsTheWholeLimitAndAsksNobody(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, numbers string) {
		withOutages(t, 3, 4, localPolicy(numbers), func(t *testing.T, w *outages) {
			defer w.servers["a"].Refuse()()
			began := time.Now()
			assert.Equal(t, 20, w.passAt("a1", w.homedIn("a", 0), 40, 0))
			assert.Zero(t, time.Since(began))
		})
	})
}

func TestLimitsThatKeepEqualPartsWithoutRedis(t *testing.T) {
	t.Parallel()
	for _, fields := range []string{
		"key: k, overdraft: false, " + slowBucket, "key: k, overdraft: false, " + dailyLog, slowBucket, dailyLog,
		"key: k, enforcement: leased, " + slowBucket, "key: k, subBuckets: 2, " + slowBucket, "key: k, maxWait: 1s, " + slowBucket,
		"key: k, overdraft: false, algorithm: concurrency, limit: 20", "key: k, algorithm: quota, limit: 20/month",
	} {
		policy := "- { id: p, onStoreFailure: local, " + fields + " }"
		withOutages(t, 1, 4, policy, func(t *testing.T, w *outages) {
			defer w.servers["a"].Refuse()()
			assert.Equal(t, 5, w.passAt("a1", theKey, 40, 0), fields)
		})
	}
}

func TestWithoutRedisNodesChargeWhatTheOthersAdmitted(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, numbers string) {
		withOutages(t, 1, 4, localPolicy(numbers), func(t *testing.T, w *outages) {
			defer w.servers["a"].Refuse()()
			require.Equal(t, 12, w.passAt("a1", theKey, 12, 0))
			time.Sleep(told)
			look := w.at("a2", regional.Request{Attributes: theKey, Cost: 9, Look: true}, 0)
			assert.InDelta(t, 8, look.Verdicts[0].Remaining, 0.01)
			assert.Equal(t, 8, w.passAt("a2", theKey, 20, 0))
			time.Sleep(told)
			assert.False(t, w.at("a3", regional.Request{Attributes: theKey, Cost: 1, Look: true}, 0).Allowed)
			for _, node := range []string{"a1", "a2", "a3", "a4"} {
				assert.Zero(t, w.passAt(node, theKey, 1, 0), node)
			}
		})
	})
}

func TestABurstOverAllNodesIsADebt(t *testing.T) {
	t.Parallel()
	withOutages(t, 1, 4, localPolicy(`limit: "60/min, burst 20"`), func(t *testing.T, w *outages) {
		defer w.servers["a"].Refuse()()
		for _, node := range []string{"a1", "a2", "a3", "a4"} {
			require.Equal(t, 20, w.passAt(node, theKey, 100, 0))
		}
		time.Sleep(told)
		denial := w.at("a1", regional.Request{Attributes: theKey, Cost: 1}, 0).Verdicts[0]
		assert.InDelta(t, 61, denial.Wait.Seconds(), 0.5)
		time.Sleep(denial.Wait)
		assert.Equal(t, 1, w.passAt("a1", theKey, 5, 0))
	})
}

// The charges of 100 ms arrive together, and are more than such a limit holds.
func TestLateChargesDoNotDenyACustomerOfAFastLimit(t *testing.T) {
	t.Parallel()
	for _, numbers := range []string{`limit: "1000/s, burst 10"`, "algorithm: sliding-log, limit: 805/s"} {
		withOutages(t, 1, 4, localPolicy(numbers), func(t *testing.T, w *outages) {
			defer w.servers["a"].Refuse()()
			passed := 0
			for i := range 2400 {
				passed += w.passAt("a"+strconv.Itoa(1+i%4), theKey, 1, 0)
				time.Sleep(1250 * time.Microsecond)
			}
			assert.Equal(t, 2400, passed, numbers)
		})
	}
}

func TestTheHeaviestSubjectsAreToldFirst(t *testing.T) {
	t.Parallel()
	withOutages(t, 1, 2, localPolicy(slowBucket), func(t *testing.T, w *outages) {
		defer w.servers["a"].Refuse()()
		const light = 11_499
		for i := range light {
			w.passAt("a1", attributes{"k": strconv.Itoa(i)}, 1, 0)
		}
		w.passAt("a1", theKey, 20, 0)
		known := func() (n int) {
			for i := range light {
				if w.at("a2", regional.Request{Attributes: attributes{"k": strconv.Itoa(i)}}, 0).Verdicts[0].Remaining < 19.5 {
					n++
				}
			}
			return n
		}
		time.Sleep(told)
		assert.Zero(t, w.passAt("a2", theKey, 1, 0))
		assert.Equal(t, 999, known())
		time.Sleep(time.Second)
		assert.Equal(t, light-500, known())
		assert.InDelta(t, 500, w.counter(t, "a1", "weir_fallback_lost_charges_total"), 0)
	})
}

func TestOtherRegionsBorrowTheShareOfARegionWithoutRedis(t *testing.T) {
	t.Parallel()
	withOutages(t, 3, 2, localPolicy("capacity: 60, refillPerDay: 1"), func(t *testing.T, w *outages) {
		w.keepDivided(true) // no overdrafts make up for the share
		defer w.servers["a"].Refuse()()
		require.Equal(t, 60, w.passAt("a1", theKey, 100, 0))
		time.Sleep(told)
		assert.Equal(t, 60, w.passAt("b1", theKey, 100, 0))
	})
}

func TestRedisDecidesWhenItAnswersAgain(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, numbers string) {
		withOutages(t, 1, 4, localPolicy(numbers), func(t *testing.T, w *outages) {
			require.Equal(t, 15, w.passAt("a1", theKey, 15, 0))
			heal := w.servers["a"].Refuse()
			require.Equal(t, 20, w.passAt("a1", theKey, 40, 0))
			heal()
			time.Sleep(time.Second)
			assert.Equal(t, 5, w.passAt("a1", theKey, 40, 0))
		})
	})
}

func TestOnlyAFailedHomeLeadsToTheWholeLimit(t *testing.T) {
	t.Parallel()
	withOutages(t, 3, 2, localPolicy("algorithm: sliding-log, limit: 60/day"), func(t *testing.T, w *outages) {
		assert.Equal(t, 10, w.passAt("a1", w.homedIn("b", 0), 100, hurried), "a short deadline gets the node's part")
		heal := w.servers["b"].Refuse()
		assert.Equal(t, 60, w.passAt("a1", w.homedIn("b", 1), 100, 0), "the home reports its Redis down")
		assert.Equal(t, 60, w.passAt("a1", w.homedIn("b", 2), 100, hurried), "it has done so before")
		heal()
		time.Sleep(time.Second)
		w.passAt("a1", w.homedIn("b", 3), 1, 0)
		assert.Equal(t, 10, w.passAt("a1", w.homedIn("b", 4), 100, hurried), "it has recovered")
		w.cutOff("b")
		w.silence("b")
		time.Sleep(4 * time.Second)
		assert.Equal(t, 60, w.passAt("a1", w.homedIn("b", 5), 100, hurried), "it is unreachable")
	})
}

func TestOnlyFinalChargesAreTold(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, numbers string) {
		policies := localPolicy(numbers) + `
- { id: other-slot, match: { with: other-slot }, key: with, limit: 1/day, onStoreFailure: local }
- { id: closed, match: { with: closed }, key: k, limit: 9/day, onStoreFailure: closed }
- { id: quota, match: { with: quota }, key: k, algorithm: quota, limit: 2/month, onStoreFailure: local }
- { id: shadow, key: k, shadow: true, onStoreFailure: local, ` + numbers + ` }`
		withOutages(t, 1, 2, policies, func(t *testing.T, w *outages) {
			defer w.servers["a"].Refuse()()
			for with, want := range map[string]int{"other-slot": 1, "closed": 0, "quota": 1} {
				require.Equal(t, want, w.passAt("a1", attributes{"k": "acme", "with": with}, 5, 0), with)
			}
			time.Sleep(told)
			for _, node := range []string{"a1", "a2"} {
				for _, v := range w.at(node, regional.Request{Attributes: theKey, Look: true}, 0).Verdicts {
					assert.InDelta(t, 18, v.Remaining, 0.01, "%s on %s", v.Policy.ID, node)
				}
			}
		})
	})
}

func TestAChargeCarriesTheNumbersOfItsOverride(t *testing.T) {
	t.Parallel()
	withOutages(t, 1, 2, localPolicy(slowBucket), func(t *testing.T, w *outages) {
		defer w.servers["a"].Refuse()()
		own := quota.Numbers{Capacity: new(int64(100)), RefillPerDay: 1}
		index := quota.NewIndex(w.node("a1").Index().Set(), []quota.Override{{Policy: "p", Key: []string{"acme"}, Numbers: &own}})
		w.node("a1").SetPolicies(index)
		require.Equal(t, 30, w.passAt("a1", theKey, 30, 0))
		time.Sleep(told)
		w.node("a2").SetPolicies(index)
		assert.Equal(t, 70, w.passAt("a2", theKey, 100, 0))
	})
}

func TestResetClearsTheWholeLimitAndUntoldCharges(t *testing.T) {
	eachAlgorithm(t, func(t *testing.T, numbers string) {
		for _, regions := range []int{1, 3} {
			withOutages(t, regions, 2, localPolicy(numbers), func(t *testing.T, w *outages) {
				defer w.servers["a"].Refuse()()
				subject := w.homedIn("a", 0)
				w.passAt("a1", subject, 10, 0)
				time.Sleep(told)
				w.passAt("a1", subject, 10, 0)
				_, err := w.node("a2").Reset(t.Context(), subject)
				require.ErrorIs(t, err, quota.ErrUnavailable, "Redis keeps its count")
				time.Sleep(told)
				assert.Equal(t, 20, w.passAt("a1", subject, 40, 0))
				assert.Equal(t, 20, w.passAt("a2", subject, 40, 0))
			})
		}
	})
}
