package regional_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/regional"
)

func TestAnIDRepeatsOnlyACheckOfTheSameLimits(t *testing.T) {
	for _, fields := range []string{"capacity: 9, refillPerDay: 1", "algorithm: quota, limit: 9 per day"} {
		onBothStores(t, `
- { id: a-everyone, match: { api: x }, capacity: 1000, refillPerDay: 1, onStoreFailure: closed }
- { id: b-x, match: { api: x }, key: k, onStoreFailure: closed, `+fields+` }
- { id: c-y, match: { api: y }, key: k, onStoreFailure: closed, `+fields+` }
- { id: d-z, match: { api: z }, key: k, onStoreFailure: closed, `+fields+` }`, func(t *testing.T, w *world) {
			passes := func(api, tenant string, cost int64) bool {
				return w.check(t, regional.Request{Attributes: attributes{"api": api, "k": tenant}, ID: "1", Cost: cost}).Allowed
			}
			assert.True(t, passes("x", "acme", 9))
			assert.True(t, passes("x", "acme", 9), "a repeat")
			assert.False(t, passes("x", "globex", 10), "another tenant behind a keyless policy")
			assert.True(t, passes("y", "acme", 9))
			assert.False(t, passes("z", "acme", 10), "another policy of the same tenant")
		})
	}
}

func TestACheckWithAReceiptIsRepeatedAtAnotherRegionsHome(t *testing.T) {
	inWorld(t, policyWith("limit: 9/day, maxWait: 1m"), func(t *testing.T, w *world) {
		_, other := w.homeOfLimit(customer, 0)
		for range 2 {
			assert.NotEmpty(t, w.ask(t, other, regional.Request{Cost: 2, ID: "x"}).Receipt)
		}
		assert.Equal(t, []int{7}, w.remaining(t, customer))
	})
}
