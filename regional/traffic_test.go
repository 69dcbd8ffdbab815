package regional_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/regional"
)

func TestTrafficCoversTheLastHourOfChecks(t *testing.T) {
	const rest = "limit: 100/s, scope: regional, onStoreFailure: open }\n"
	inWorld(t, "- { id: early, match: { plan: old }, "+rest+"- { id: keyed, match: { plan: new }, key: api_key, onMissingKey: skip, "+rest, func(t *testing.T, w *world) {
		send := func(minutes int, of attributes) {
			for range minutes {
				w.check(t, regional.Request{Attributes: of})
				time.Sleep(time.Minute)
			}
		}
		send(30, attributes{"plan": "old", "legacy": "1"})
		send(70, attributes{"plan": "new", "apiKey": "secret", "empty": ""})
		time.Sleep(3 * time.Hour)
		got := w.nodes["a"][0].Traffic()
		assert.InDelta(t, 63, got.Checks, 3)
		assert.Equal(t, map[string]int64{"early": 0, "keyed": got.Checks}, got.Matched)
		assert.Equal(t, []int64{got.Checks, got.Checks}, []int64{got.MissingKey["keyed"], got.Unmatched})
		assert.Equal(t, []string{"apiKey", "plan"}, got.Attributes)

		for i := range 300 {
			w.check(t, regional.Request{Attributes: attributes{strconv.Itoa(i): "x", strings.Repeat("n", 65): "x"}})
			time.Sleep(time.Second / 10)
		}
		names := w.nodes["a"][0].Traffic().Attributes
		assert.Len(t, names, 200)
		assert.NotContains(t, names, strings.Repeat("n", 65))
	})
}
