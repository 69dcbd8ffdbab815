package regional_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/regional"
)

const (
	fourSlots = "algorithm: concurrency, limit: 4, lease: 5m"
	// slotsTold is a little longer than a node may keep a take to itself.
	slotsTold = 6 * time.Millisecond
)

// slotCustomer calls the four nodes of a region. Its slots have their home in region a.
type slotCustomer struct {
	*outages
	region  string
	subject attributes
}

func withSlots(t *testing.T, test func(*testing.T, slotCustomer)) {
	t.Helper()
	t.Parallel()
	for _, c := range []struct {
		regions int
		calls   string
	}{{1, "a"}, {3, "a"}, {3, "b"}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			withOutages(t, c.regions, 4, localPolicy(fourSlots), func(t *testing.T, w *outages) { test(t, slotCustomer{w, c.calls, w.homedIn("a", 0)}) })
		})
	}
}

func (c slotCustomer) nodeName(turn int) string { return fmt.Sprint(c.region, 1+turn%4) }

func (c slotCustomer) take(turn int, holder string) bool {
	return c.at(c.nodeName(turn), regional.Request{Attributes: c.subject, Cost: 1, Holder: holder}, 0).Allowed
}

func (c slotCustomer) release(turn int, holder string) {
	require.NoError(c.t, c.node(c.nodeName(turn)).Release(c.t.Context(), c.subject, holder))
}

func (c slotCustomer) renew(turn int, holder string) {
	held, err := c.node(c.nodeName(turn)).Renew(c.t.Context(), c.subject, holder)
	require.NoError(c.t, err)
	require.True(c.t, held)
}

func (c slotCustomer) requireFree(want float64, why string) {
	c.t.Helper()
	time.Sleep(slotsTold)
	for turn := range 4 {
		look := c.at(c.nodeName(turn), regional.Request{Attributes: c.subject, Cost: 1, Look: true}, 0)
		require.InDelta(c.t, want, look.Verdicts[0].Remaining, 0, "%s: %s", c.nodeName(turn), why)
	}
}

func TestWithoutRedisAReleaseFreesTheSlotOnEveryNode(t *testing.T) {
	withSlots(t, func(t *testing.T, c slotCustomer) {
		defer c.servers["a"].Refuse()()
		require.Equal(t, 3, c.passAt(c.nodeName(0), c.subject, 3, 0))
		for _, work := range []time.Duration{0, time.Millisecond, time.Second} { // the first two releases overtake their takes
			for i := range 20 {
				holder := fmt.Sprint(work, i)
				require.True(t, c.take(2*i, holder), holder)
				time.Sleep(work)
				c.release(2*i+1, holder)
			}
		}
		c.requireFree(1, "three are still held")
	})
}

func TestWithoutRedisOneConnectionGetsAllSlots(t *testing.T) {
	withSlots(t, func(t *testing.T, c slotCustomer) {
		defer c.servers["a"].Refuse()()
		require.True(t, c.take(0, "first"))
		assert.Equal(t, 3, c.passAt(c.nodeName(0), c.subject, 50, 0))
		c.requireFree(0, "all are taken")
		c.release(1, "first")
		assert.True(t, c.take(0, "first"), "the denials are not remembered")
		c.requireFree(0, "a take right after its holder's release counts")
		_, _ = c.node(c.nodeName(0)).Reset(t.Context(), c.subject) // fails in Redis
		c.requireFree(4, "reset")
	})
}

func TestSlotsAcrossTheEndsOfAnOutage(t *testing.T) {
	withSlots(t, func(t *testing.T, c slotCustomer) {
		require.True(t, c.take(0, "long") && c.take(0, "short"))
		heal := c.servers["a"].Refuse()
		c.release(1, "short")
		require.True(t, c.take(1, "during"))
		c.renew(2, "long")
		c.requireFree(2, "a renewal counts a slot from before the outage")
		time.Sleep(2 * time.Minute)
		heal()
		time.Sleep(2 * time.Second)
		c.requireFree(3, "Redis has got the release")
		c.release(3, "during")

		defer c.servers["a"].Refuse()()
		c.requireFree(3, "memory has got the release")
		require.Equal(t, 3, c.passAt(c.nodeName(0), c.subject, 9, 0))
		time.Sleep(2 * time.Minute)
		c.renew(1, "long")
		c.renew(2, "beyond the limit")
		time.Sleep(4 * time.Minute)
		c.requireFree(2, "only the renewed slots outlast their lease")
	})
}

func TestWithoutRedisASlotIsReleasedInAnyRegion(t *testing.T) {
	t.Parallel()
	withOutages(t, 3, 4, localPolicy(fourSlots), func(t *testing.T, w *outages) {
		defer w.servers["a"].Refuse()()
		for _, from := range w.names {
			for _, to := range w.names {
				c := slotCustomer{w, from, w.homedIn("a", 0)}
				require.True(t, c.take(0, from+to))
				slotCustomer{w, to, c.subject}.release(1, from+to)
				time.Sleep(told)
				c.requireFree(4, "released in "+to)
			}
		}
	})
}

func TestEqualPartsOfSlotsAreReleasedOnAnyNode(t *testing.T) {
	t.Parallel()
	for _, fields := range []string{"", "key: k, overdraft: false, "} {
		withOutages(t, 1, 4, "- { id: p, onStoreFailure: local, "+fields+fourSlots+" }", func(t *testing.T, w *outages) {
			defer w.servers["a"].Refuse()()
			c := slotCustomer{w, "a", theKey}
			require.True(t, c.take(0, "first"))
			require.False(t, c.take(0, "second"))
			_ = w.node("a2").Release(t.Context(), theKey, "first") // fails in Redis
			assert.True(t, c.take(0, "second"), fields)
		})
	}
}
