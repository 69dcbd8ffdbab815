package regional_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// A trial is one caller's life under the policy p. The caller corrects, renews and releases every check that
// it was allowed, so beside a shadow also those that p would have denied.
type trial struct {
	t *testing.T
	w *world
	// calls holds all checks, so that both lives draw the same ones.
	calls []*trialCall
	// reports holds what p said of each check, and its state after each step.
	reports []string
}

type trialCall struct {
	region  string
	request regional.Request
	answer  regional.Answer
	sent    time.Time
	ended   bool
}

// withHomes is a bucket that follows its customer, on the real scripts.
const withHomes = "limit: 12/day, onStoreFailure: local"

// trialPolicies has p beside a limit with room for everybody, and one that denies the route "closed".
func trialPolicies(fields string, shadow bool) string {
	if fields != withHomes {
		fields += ", onStoreFailure: closed"
	}
	return fmt.Sprintf(`policies:
  - { id: all, key: [k], limit: 100000/s, scope: regional, onStoreFailure: closed }
  - { id: gate, key: [k], match: { route: closed }, capacity: 0, scope: regional, onStoreFailure: closed }
  - { id: p, key: [k], shadow: %t, %s }`, shadow, fields)
}

func verdictOfP(t *testing.T, a regional.Answer) regional.Verdict {
	t.Helper()
	i := slices.IndexFunc(a.Verdicts, func(v regional.Verdict) bool { return v.Policy.ID == "p" })
	require.GreaterOrEqual(t, i, 0, "the answer has no verdict of p")
	return a.Verdicts[i]
}

func (l *trial) send(c *trialCall) {
	c.answer = l.w.ask(l.t, c.region, c.request)
	v := verdictOfP(l.t, c.answer)
	if v.Policy.Shadow {
		require.Equal(l.t, c.request.Attributes["route"] == "open", c.answer.Allowed)
		require.Zero(l.t, c.answer.Wait)
	}
	l.reports = append(l.reports, fmt.Sprintf("%v: allowed %t", c.request, v.Allowed))
}

func (l *trial) step(r *rand.Rand, resets bool) {
	operation := pick(r, "check", "check", "check", "check", "repeat", "repeat", "settle", "refund", "renew", "release", pick(r, "reset", "check", "check"))
	if operation == "check" || len(l.calls) == 0 {
		operation = "check"
		l.calls = append(l.calls, &trialCall{region: pick(r, l.w.names...), sent: time.Now(), request: regional.Request{
			Attributes: attributes{"k": "1", "route": pick(r, "open", "open", "open", "closed")},
			Cost:       1 + r.Int64N(4), ID: pick(r, "", strconv.Itoa(len(l.calls))), MaxWait: pick(r, 0, time.Minute),
		}})
		l.send(l.calls[len(l.calls)-1])
	}
	c, extra := l.calls[max(0, len(l.calls)-1-r.IntN(6))], r.Int64N(5)-1
	ctx, node, of := l.t.Context(), l.w.nodes[c.region][0], c.request.Attributes
	inFlight := c.answer.Allowed && !c.ended
	var err error
	switch {
	case operation == "reset" && resets:
		_, err = node.ResetPolicies(ctx, of, []string{"all", "p"})
		for _, earlier := range l.calls { // a shadow does not take a lost slot again
			earlier.ended = true
		}
	case operation == "repeat" && !c.ended && time.Since(c.sent) < 50*time.Second:
		l.send(c)
	case operation == "settle" && inFlight:
		_, err = node.Adjust(ctx, regional.Adjustment{Attributes: of, Extra: extra, ID: c.request.ID, Receipt: c.answer.Receipt})
	case operation == "refund" && inFlight:
		_, err = node.Adjust(ctx, regional.Adjustment{Attributes: of, Extra: -c.request.Cost, Refund: true, ID: c.request.ID, Receipt: c.answer.Receipt})
	case operation == "renew" && inFlight && c.answer.Holder != "":
		_, err = node.Renew(ctx, of, c.answer.Holder)
	case operation == "release" && inFlight && c.answer.Holder != "":
		err = node.Release(ctx, of, c.answer.Holder)
	}
	require.NoError(l.t, err)
	c.ended = c.ended || operation == "release" || operation == "refund"
	time.Sleep(3 * time.Second)
	left := verdictOfP(l.t, l.w.ask(l.t, c.region, regional.Request{Attributes: of, Look: true})).Remaining
	l.reports = append(l.reports, fmt.Sprintf("%s: %.0f left", operation, left+0.01)) // no level lies on the edge of rounding
}

func playTrial(t *testing.T, fields string, shadow bool, seed uint64) (reports []string) {
	t.Helper()
	play := func(t *testing.T, w *world) {
		t.Helper()
		w.delayFor(0, time.Hour) // both lives keep the same clock
		l, r := &trial{t: t, w: w}, rand.New(rand.NewPCG(seed, 0))
		for range 60 {
			l.step(r, !strings.Contains(fields, "maxWait")) // only a real line refuses a reset
		}
		reports = l.reports
	}
	if fields == withHomes {
		follow(t, 3, chaos.Limit{Capacity: 12, Refill: 1}, func(w *following) {
			w.apply(parsed(w.t, trialPolicies(fields, shadow))...)
			play(w.t, w.world)
		})
	} else {
		inWorld(t, trialPolicies(fields, shadow), play)
	}
	return reports
}

func TestAShadowEqualsTheEnforcedPolicy(t *testing.T) {
	isDenial := func(report string) bool { return strings.HasSuffix(report, "allowed false") }
	for _, fields := range []string{
		"limit: 12/day", "limit: 5/day, scope: regional", "limit: 12/day, scope: replicated", "limit: 12/day, enforcement: leased",
		"capacity: 5, refillPerMinute: 7, maxWait: 20s", "algorithm: sliding-log, limit: 4/min", "algorithm: concurrency, limit: 3, lease: 1h",
		"algorithm: quota, limit: 30, period: month", withHomes,
	} {
		t.Run(fields, func(t *testing.T) {
			denials := 0
			for seed := range uint64(20) {
				want, got := playTrial(t, fields, false, seed), playTrial(t, fields, true, seed)
				for i, report := range want {
					require.Equal(t, report, got[i], "seed %d, after\n%s", seed, strings.Join(want[max(0, i-8):i], "\n"))
					if isDenial(report) {
						denials++
					}
					if isDenial(report) && strings.Contains(fields, "quota") && strings.Contains(report, "open") {
						break // from here on, the shadow counts beyond its limit
					}
				}
			}
			assert.Greater(t, denials, 5)
		})
	}
}

func TestAShadowQuotaBillsWhatItWouldHaveDenied(t *testing.T) {
	withLedger(t, trialPolicies("algorithm: quota, limit: 3, period: month", true), func(t *testing.T, w *world, l *ledger) {
		var a regional.Answer
		for range 2 {
			a = w.ask(t, "a", regional.Request{Cost: 5, ID: "x"})
			assert.False(t, verdictOfP(t, a).Allowed)
		}
		assert.False(t, verdictOfP(t, w.ask(t, "a", regional.Request{Attributes: attributes{"k": customer["k"], "route": "closed"}})).Allowed)
		w.adjust(t, "a", regional.Adjustment{Extra: 2, Receipt: a.Receipt})
		assert.Equal(t, 7, l.billed())
	})
}

func TestAShadowHasItsOwnTimeToAskItsHome(t *testing.T) {
	inWorld(t, `policies:
  - { id: all, key: [k], algorithm: sliding-log, limit: 9/day, onStoreFailure: closed }
  - { id: p, key: [k], algorithm: sliding-log, limit: 9/day, onStoreFailure: closed, shadow: true }`, func(t *testing.T, w *world) {
		w.oneWay = 115 * time.Millisecond
		home, other := w.homeOfLimit(customer, 0)
		assert.True(t, verdictOfP(t, w.ask(t, other, regional.Request{})).Allowed)
		w.silence(home)
		began := time.Now()
		w.ask(t, other, regional.Request{})
		assert.Equal(t, 300*time.Millisecond, time.Since(began), "it does not prolong a timeout")
	})
}

func TestALateChargeIsUndoneIfItsShadowWouldHaveDenied(t *testing.T) {
	withPauses(t, policyWith("limit: 9/day, shadow: true"), func(t *testing.T, w *pausable) {
		w.ask(t, "a", regional.Request{})
		w.pause("a", 400*time.Millisecond)
		require.False(t, verdictOfP(t, w.ask(t, "a", regional.Request{})).Allowed)
		time.Sleep(5 * time.Second)
		assert.Equal(t, []int{8}, w.remaining(t, customer))
	})
}

func TestAShadowChargesAllKeysOfARequestOrNone(t *testing.T) {
	inWorld(t, `policies: [{ id: p, key: [apiKey], algorithm: sliding-log, limit: 1/day, onStoreFailure: closed, shadow: true }]`, func(t *testing.T, w *world) {
		w.check(t, regional.Request{Attributes: attributes{"apiKey": "used"}})
		require.Len(t, w.check(t, regional.Request{Attributes: attributes{"apiKey": "new", quota.OtherAPIKeys: "used"}}).Verdicts, 2)
		time.Sleep(time.Second)
		assert.Equal(t, []int{1}, w.remaining(t, attributes{"apiKey": "new"}))
	})
}
