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

func TestAThirdRegionPassesTokensAroundABrokenLink(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		limit    chaos.Limit
		deadline time.Duration
	}{
		"fast":          {burst20, 0},
		"fast, hurried": {burst20, hurried},
		"slow":          {perMinute, 0},
		"slow, hurried": {perMinute, hurried},
	} {
		t.Run(name, func(t *testing.T) {
			follow(t, 3, c.limit, func(w *following) {
				w.share(0.6, 0.2, 0.2)
				w.cut("ab", "ba")
				time.Sleep(5 * time.Second)

				assert.Equal(t, 270, passed(w.series("b", 270, time.Second*10/9, c.deadline)), "90 % of the rate for five minutes")
				assert.LessOrEqual(t, passed(w.series("b", 300, time.Second/5, c.deadline)), int(c.limit.Capacity)+61, "five times the rate for a minute")
			})
		})
	}
}

func TestABucketKeepsItsTokensWhenARegionResumes(t *testing.T) {
	t.Parallel()
	for _, spent := range []int{3, 90} {
		follow(t, 3, perDay, func(w *following) {
			w.setStates(quota.RegionList{"a": quota.RegionDraining})
			w.share(0, 0.5, 0.5)
			require.Equal(t, spent, passed(w.series("a", spent, time.Second, 0)))

			w.setStates(nil)
			w.share(1./3, 1./3, 1./3)
			got := passed(w.series("a", 100, time.Second, 0))
			assert.GreaterOrEqual(t, got, 90-spent)
			assert.LessOrEqual(t, got, 90-spent+min(30, 90-spent), "the region's share, but no more than was left")
		})
	}
}

func TestARefundReachesARegionThatMissedTheEndOfItsHome(t *testing.T) {
	t.Parallel()
	for _, region := range []string{"a", "b", "c"} {
		follow(t, 3, perMinute, func(w *following) {
			w.homeInA()
			w.drop(func(to string, _ home.Message) bool { return to == "c" })
			require.NoError(t, w.any("a").Settle(t.Context(), theKey, 600))
			time.Sleep(10 * time.Second)
			require.Equal(t, "ppa", w.roles())

			w.drop(nil)
			require.NoError(t, w.any(region).Settle(t.Context(), theKey, -620))
			time.Sleep(time.Second)
			assert.Equal(t, 60, w.admits("b", 60), "refund in %s", region)
		})
	}
}
