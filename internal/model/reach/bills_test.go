package reach_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/model/reach"
	"github.com/weirhq/weir/quota"
)

func TestLintSuggestsABillOnceForAMeterWithOverage(t *testing.T) {
	for fields, suggestions := range map[string]int{"soft: true": 1, "soft: true, bill: [2xx, 3xx, 4xx]": 0, "soft: false": 0} {
		policies, err := quota.Parse(fmt.Appendf(nil, `
x-plan: &plan { algorithm: quota, meter: calls, key: customer, limit: 5/month, onStoreFailure: open, %s }
policies: [{ <<: *plan, id: a, match: { plan: a } }, { <<: *plan, id: b, match: { plan: b } }]`, fields))
		require.NoError(t, err)

		warnings := reach.Lint(policies)
		require.Len(t, warnings, suggestions, fields)
		for _, warning := range warnings {
			assert.Contains(t, warning, "Write bill: [2xx, 3xx] in each quota of the meter calls")
		}
	}
}
