package observe

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/test/testenv/simtime"
)

// The shadow would deny all 64 checks, and an enforced policy denies 59 of them.
func TestAShadowCountsOnlyTheDenialsThatItWouldAdd(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		metrics := NewMetrics(nil)
		var hot HotKeys
		sampled := make(chan []*HotKey)
		go func() { sampled <- hot.Sample(t.Context(), time.Second) }()
		synctest.Wait()

		for i := range 64 {
			admitted := i < 5
			verdicts := []Verdict{
				{Limit: &quota.Limit{Policy: &quota.Policy{ID: "enforced"}}, Allowed: admitted, Source: quota.ByStore},
				{Limit: &quota.Limit{Policy: &quota.Policy{ID: "shadow", Shadow: true}}, Source: quota.ByStore},
			}
			metrics.Decided(admitted, verdicts, time.Millisecond)
			hot.See(admitted, verdicts, nil)
		}

		checks, denied := metrics.ShadowCounts("shadow")
		assert.Equal(t, []int64{64, 5}, []int64{checks, denied})

		keys := <-sampled
		require.Len(t, keys, 2)
		assert.Equal(t, map[string]int64{"enforced": 59, "shadow": 5}, map[string]int64{keys[0].Policy.ID: keys[0].Denied, keys[1].Policy.ID: keys[1].Denied})
	})
}
