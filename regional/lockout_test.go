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

const lockingLog = "algorithm: sliding-log, limit: 5/15s, lockFor: "

func TestALockLastsFromTheRequestThatFillsTheLog(t *testing.T) {
	t.Parallel()
	for _, regions := range []int{1, 3} {
		t.Run(strconv.Itoa(regions), func(t *testing.T) {
			withOutages(t, regions, 2, localPolicy(lockingLog+"1m"), func(t *testing.T, w *outages) {
				r := regional.Request{Attributes: w.homedIn(w.names[regions-1], 0), Cost: 1}
				require.Equal(t, 4, w.passAt("a1", r.Attributes, 4, 0))
				time.Sleep(14 * time.Second)
				require.Equal(t, 1, w.passAt("a1", r.Attributes, 1, 0))
				ends := time.Now().Add(time.Minute)
				time.Sleep(30 * time.Second) // no entry is within the window any more
				if regions == 1 {
					require.Zero(t, w.exhaust(r), "a1 denies from memory")
				}
				look := regional.Request{Attributes: r.Attributes, Cost: 1, Look: true}
				for _, a := range []regional.Answer{w.at("a1", r, 0), w.at("a2", r, 0), w.at("a2", look, 0)} {
					assert.False(t, a.Allowed)
					assert.Zero(t, a.Verdicts[0].Remaining)
					assert.WithinDuration(t, ends, time.Now().Add(a.Verdicts[0].Wait), time.Second)
				}
				time.Sleep(time.Until(ends))
				assert.Equal(t, 5, w.passAt("a1", r.Attributes, 6, 0))
			})
		})
	}
}

func TestALockFollowsRefundsAndItsPolicy(t *testing.T) {
	t.Parallel()
	withOutages(t, 1, 2, localPolicy(lockingLog+"1m"), func(t *testing.T, w *outages) {
		lockFor := func(d string) {
			policies, err := quota.Parse([]byte(localPolicy(lockingLog + d)))
			require.NoError(t, err)
			w.apply(policies...)
		}
		require.Equal(t, 5, w.exhaust(oneOfTheKey))
		time.Sleep(30 * time.Second)
		_, err := w.node("a1").Adjust(t.Context(), regional.Adjustment{Attributes: theKey, Extra: -1, Refund: true})
		require.NoError(t, err)
		require.Equal(t, 5, w.exhaust(oneOfTheKey), "a refund after the window")

		lockFor("5m")
		require.Zero(t, w.exhaust(oneOfTheKey))
		time.Sleep(80 * time.Second)
		require.Zero(t, w.exhaust(oneOfTheKey), "a longer lock")
		lockFor("70s")
		require.Equal(t, 5, w.exhaust(oneOfTheKey), "a shorter lock")
	})
}

func TestEveryNodeLocksWithoutRedis(t *testing.T) {
	t.Parallel()
	withOutages(t, 1, 2, localPolicy(lockingLog+"1m"), func(t *testing.T, w *outages) {
		defer w.servers["a"].hang()()
		require.Equal(t, 5, w.passAt("a1", theKey, 6, 0))
		time.Sleep(50 * time.Second)
		assert.Zero(t, w.passAt("a1", theKey, 1, 0)+w.passAt("a2", theKey, 1, 0))
		time.Sleep(11 * time.Second)
		assert.Equal(t, 5, w.passAt("a2", theKey, 6, 0))
	})
}
