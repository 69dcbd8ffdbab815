package reach_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/model/reach"
	"github.com/weirhq/weir/quota"
)

func TestAChangeWarnsOfAPlanThatTheCatchAllLimits(t *testing.T) {
	const scale = `{id: scale, match: {plan: scale}, key: customer, algorithm: quota, limit: 5000000, period: month, onStoreFailure: local}`
	parse := func(t *testing.T, list string) []quota.Policy {
		t.Helper()
		policies, err := quota.Parse([]byte("policies: [" + list + "]"))
		require.NoError(t, err)
		return policies
	}

	for fields, want := range map[string][]string{
		`match: {weir.known: "true"}, except: {plan: [free, pro]}`: {
			`other-plans: also limits plan "scale", to 100 per day. To give that plan only its own limits, add it to the except list of other-plans.`,
		},
		`except: {plan: [free, pro, scale]}`:                  nil,
		`except: {plan: [free, "sc*"]}`:                       nil,
		`except: {plan: enterprise}`:                          nil,
		`match: {route: /login}, except: {plan: [free, pro]}`: nil,
		`shadow: true, except: {plan: [free, pro]}`:           nil,
	} {
		t.Run(fields, func(t *testing.T) {
			catchAll := `{id: other-plans, key: customer, limit: 100/day, onStoreFailure: local, ` + fields + `}`
			after := parse(t, catchAll+", "+scale)

			assert.Equal(t, want, reach.Warnings(parse(t, catchAll), after))
			assert.Empty(t, reach.Warnings(after, after), "only the change that causes it warns")
			assert.Empty(t, reach.Unintended(after), "--strict passes")
		})
	}

	t.Run("as many new plans as it exempts", func(t *testing.T) {
		const catchAll = `{id: other-plans, key: customer, limit: 100/day, onStoreFailure: local, except: {plan: [free, pro]}}`
		after := parse(t, catchAll+", "+scale+", "+strings.ReplaceAll(scale, "scale", "team"))

		assert.Len(t, reach.Warnings(parse(t, catchAll), after), 2)
	})
}
