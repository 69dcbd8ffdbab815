package regional_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/quota"
)

func TestTokensFollowTheirShare(t *testing.T) {
	t.Parallel()
	hourly := chaos.Limit{Capacity: 360, Refill: 0.1}
	inThreeRegions := func(t *testing.T, name, onFailure string, test func(*testing.T, *following)) {
		t.Helper()
		t.Run(name+", "+onFailure, func(t *testing.T) {
			followOn(t, 3, 1, nil, func(w *following) {
				w.setPolicy(quota.Policy{OnStoreFailure: onFailure, Numbers: numbersOf(hourly)})
				w.share(4./6, 1./6, 1./6)
				time.Sleep(3 * time.Second) // until heartbeats have shown that all links work
				test(w.t, w)
			})
		})
	}
	spend := func(w *following, costs ...int64) {
		for i, cost := range costs {
			require.True(w.t, w.allows(w.names[i], cost))
		}
		time.Sleep(time.Second)
	}

	for _, onFailure := range []string{quota.Local, quota.Closed} {
		inThreeRegions(t, "whenever a region reads its part", onFailure, func(t *testing.T, w *following) {
			spend(w, 160, 40, 40)
			w.share(1./6, 4./6, 1./6)
			require.True(t, w.allows("b", 1))
			time.Sleep(20 * time.Minute)
			assert.InDelta(t, 119+120, w.tokensOf(theKey), 0.5)
		})

		inThreeRegions(t, "out of a full part", onFailure, func(t *testing.T, w *following) {
			spend(w, 1, 1, 1)
			spend(w, 1, 16, 16)
			w.share(1./6, 4./6, 1./6)
			require.True(t, w.allows("a", 1))
			require.True(t, w.allows("a", 1))
			assert.InDelta(t, 322, w.tokensOf(theKey), 0.5)

			for range 30 {
				time.Sleep(time.Minute)
				assert.LessOrEqual(t, w.tokensOf(theKey), 360.001)
			}
		})

		inThreeRegions(t, "into the regions that remain", onFailure, func(t *testing.T, w *following) {
			spend(w, 160, 40, 40)
			w.setStates(quota.RegionList{"a": quota.RegionDraining})
			w.share(0, 0.5, 0.5)
			assert.InDelta(t, 120, w.left("b"), 0.5)
		})

		inThreeRegions(t, "at one script a check, while two nodes disagree", onFailure, func(t *testing.T, w *following) {
			spend(w, 20, 20, 20)
			time.Sleep(5 * time.Second)
			before := w.tokensOf(theKey)
			scripts := w.countScripts()

			for _, share := range []float64{0.2, 0.6, 0.2, 0.6, 4. / 6} {
				w.share(share, 1./6, 1./6)
				require.True(t, w.allows("a", 1))
			}
			time.Sleep(3 * time.Second)
			assert.EqualValues(t, 5, scripts.Load())
			assert.InDelta(t, before-5, w.tokensOf(theKey), 0.5)
		})
	}

	inThreeRegions(t, "while they are frozen", quota.Local, func(t *testing.T, w *following) {
		require.True(t, w.allows("c", 1)) // so that c refuses the claim of b
		w.drop(func(to string, m home.Message) bool { return to == "a" && m.Step != home.Propose })
		require.Equal(t, 12, w.admits("b", 12))
		time.Sleep(time.Second)
		require.Equal(t, "app", w.roles())

		w.share(1./6, 4./6, 1./6)
		w.drop(nil)
		assert.InDelta(t, 347, passed(w.series("b", 370, 50*time.Millisecond, 0)), 8)
	})
}
