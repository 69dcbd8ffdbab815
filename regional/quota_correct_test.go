package regional_test

import (
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/internal/model/receipt"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// emptyStore has a region's Redis lose its data.
func (w *world) emptyStore(t *testing.T, region string) {
	t.Helper()
	store, _ := w.nodes[region][0].Store.(*faulty)
	store.Empty()
}

func TestARetriedCorrectionAppliesOnceOnALossyNetwork(t *testing.T) {
	withLedger(t, monthly(100_000, ""), func(t *testing.T, w *world, l *ledger) {
		var checks []regional.Answer
		for i := range 90 {
			checks = append(checks, w.ask(t, w.names[i%3], regional.Request{Cost: 100}))
		}
		w.mu.Lock()
		w.lose = 0.3
		w.mu.Unlock()
		var callers sync.WaitGroup
		for i, check := range checks {
			a := regional.Adjustment{Attributes: customer, ID: strconv.Itoa(i), Extra: int64(i%2*70 - 60)}
			if i%5 > 1 {
				a.Receipt = check.Receipt
			}
			for caller := range 2 {
				callers.Go(func() {
					for try := caller; ; try++ {
						_, err := w.any(w.names[try%3]).Adjust(t.Context(), a)
						if err == nil || !assert.ErrorContains(t, err, "; retry with the same request_id") {
							return
						}
					}
				})
			}
		}
		callers.Wait()
		w.mu.Lock()
		w.lose = 0
		w.mu.Unlock()
		assert.Equal(t, 45*40+45*110, l.billed())
	})
}

func TestACorrectionIsRememberedBeyondItsRedisAndItsPeriod(t *testing.T) {
	withLedger(t, policyWith("algorithm: quota, period: hour, limit: 10000"), func(t *testing.T, w *world, l *ledger) {
		time.Sleep(58 * time.Minute)
		check := w.ask(t, "a", regional.Request{Cost: 500})
		withReceipt, without := regional.Adjustment{ID: "1", Extra: -200, Receipt: check.Receipt}, regional.Adjustment{ID: "2", Extra: 30}
		w.adjust(t, "a", withReceipt)
		w.adjust(t, "a", without)
		time.Sleep(5 * time.Second)
		w.emptyStore(t, "a")
		w.ask(t, "a", regional.Request{})
		time.Sleep(3 * time.Minute)
		assert.True(t, w.adjust(t, "b", withReceipt)[0].Repeated)
		assert.True(t, w.adjust(t, "b", without)[0].Repeated)
		assert.Equal(t, 331, l.billed())
	})
}

func TestASettleInTheRegionOfItsReceiptWaitsForNoOther(t *testing.T) {
	inWorld(t, monthly(100_000, ""), func(t *testing.T, w *world) {
		check := w.ask(t, "b", regional.Request{Cost: 50})
		began := time.Now()
		corrections, err := w.any("b").Adjust(t.Context(), regional.Adjustment{Attributes: customer, ID: "1", Extra: -20, Receipt: check.Receipt})
		require.NoError(t, err)
		assert.InDelta(t, -20, corrections[0].Extra, 0)
		assert.Zero(t, time.Since(began))
	})
}

func TestAReceiptOutlastsItsPolicyAndIsChecked(t *testing.T) {
	const rest = "key: k, algorithm: quota, limit: 100 per month, onStoreFailure: open }"
	withLedger(t, "- { id: old, meter: calls, "+rest, func(t *testing.T, w *world, l *ledger) {
		check := w.ask(t, "a", regional.Request{Cost: 20})
		w.applyDocument(t, "- { id: new, meter: calls, match: { plan: pro }, "+rest+"\n- { id: later, "+rest)
		assert.Equal(t, "new", w.adjust(t, "b", regional.Adjustment{Extra: 5, Receipt: check.Receipt})[0].Policy.ID)

		refused := func(text string, a regional.Adjustment) {
			a.Extra = 1
			_, err := w.any("b").Adjust(t.Context(), a)
			require.ErrorIs(t, err, quota.ErrInvalid)
			assert.ErrorContains(t, err, text)
		}
		refused("receipt: is for another customer", regional.Adjustment{Attributes: attributes{"k": "other"}, Receipt: check.Receipt})
		refused("receipt: is not the receipt", regional.Adjustment{Attributes: customer, Receipt: check.Receipt[:len(check.Receipt)-3]})
		refused("checked_at_ms: differs", regional.Adjustment{Attributes: customer, Receipt: check.Receipt, CheckedAt: time.Now().Add(-time.Hour)})

		edited, err := receipt.Parse(check.Receipt)
		require.NoError(t, err)
		edited.Entries[0].Overflowed = true // but it names no overflow quota
		refused("receipt: is not the receipt", regional.Adjustment{Attributes: customer, Receipt: edited.String()})

		w.applyDocument(t, "- { id: later, "+rest)
		refused(`receipt: names the meter "calls"`, regional.Adjustment{Attributes: customer, Receipt: check.Receipt})
		assert.Equal(t, 25, l.billed())
	})
}

const withCredits = `
- { id: plan, key: k, algorithm: quota, limit: 100 per month, overflow: spare, onStoreFailure: closed }
- { id: spare, key: k, algorithm: quota, limit: 50, period: lifetime, onStoreFailure: closed }`

func TestAFloodUsesTheAllowanceAndTheCreditsExactly(t *testing.T) {
	for _, gap := range []time.Duration{ms / 3, 10 * ms} {
		withLedger(t, withCredits, func(t *testing.T, w *world, l *ledger) {
			assert.Equal(t, 150, chaos.Count(w.play(customer, spread(400, gap))).Allowed)
			assert.Equal(t, 150, l.billed())
			denied := w.ask(t, "a", regional.Request{})
			for _, v := range denied.Verdicts {
				assert.Equal(t, time.February, denied.Time.Add(v.Wait+time.Second).UTC().Month(), "%s passes in the next period", v.Policy.ID)
			}
			w.adjust(t, "b", regional.Adjustment{Extra: -60, Refund: true})
			assert.Equal(t, []int{10, 50}, w.remaining(t, customer), "returns go to the credits first")
		})
	}
}

func TestARateLimitsDenialDoesNotBlameAnAllowanceWithCredits(t *testing.T) {
	inWorld(t, withCredits+"\n- { id: rate, key: k, capacity: 101, refillPerHour: 60, scope: regional, onStoreFailure: closed }", func(t *testing.T, w *world) {
		require.Equal(t, 101, w.passing(t, 101, "a"))
		for _, v := range w.ask(t, "a", regional.Request{}).Verdicts {
			assert.Equal(t, v.Policy.ID != "rate", v.Allowed, v.Policy.ID)
		}
	})
}
