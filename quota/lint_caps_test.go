package quota_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/quota"
)

func TestLintWarnsOfACapWithoutItsSoftQuota(t *testing.T) {
	for _, c := range []struct {
		hard     string
		softs    []string
		warnings int
	}{
		{"match: {plan: a}", []string{"match: {plan: a}"}, 0},
		{"match: {plan: b}", []string{"match: {plan: a}"}, 0},
		{"except: [{plan: a}]", []string{"match: {plan: a}"}, 0},
		{"match: {plan: pro-1, zone: x}", []string{"match: {plan: pro-*}"}, 0},
		{"match: {plan: [a, b]}", []string{"match: {plan: a}", "match: {plan: b}"}, 0},
		{"match: {route: GET /v1/chat}", []string{"match: {route: /v1/*}"}, 0},
		{"except: [{user: bot}]", []string{"except: [{user: bot}]"}, 0},
		{"", []string{"match: {plan: a}"}, 1},
		{"match: {plan: [a, b]}", []string{"match: {plan: a}"}, 1},
		{"match: {route: /v1/*}", []string{"match: {route: GET /v1/chat}"}, 1},
		{"match: {ip: 10.0.0.0/8}", []string{"match: {ip: 10.1.0.0/16}"}, 1},
		{"match: {plan: pro-1}", []string{"match: {plan: a}", "match: {plan: b}", "match: {plan: pro-*, zone: x}"}, 1},
		{"match: {plan: c}", []string{"match: {plan: a}", "match: {plan: b}", "match: {zone: x}"}, 1},
		{"match: {plan: pro-*}", []string{"match: {plan: a}", "match: {plan: pro-1}"}, 1},
		{"match: {plan: [b, c]}", []string{"match: {plan: a}", "match: {plan: b}"}, 1},
		{"", []string{"except: [{user: bot}]"}, 1},
		{"", []string{"onMissingKey: skip"}, 1},
	} {
		const common = "algorithm: quota, meter: m, key: [tenant], period: month, onStoreFailure: open"
		text := fmt.Appendf(nil, "policies:\n- {id: cap, limit: 5000, %s, %s}", common, c.hard)
		for i, soft := range c.softs {
			text = fmt.Appendf(text, "\n- {id: soft%d, limit: 1000, soft: true, %s, %s}", i, common, soft)
		}
		assert.Len(t, quota.Lint(parse(t, string(text))), c.warnings, "%s", text)
	}
}

// Every comparison of two policies allocates, so allocations count the work.
func TestLintGrowsLinearlyWithThePlans(t *testing.T) {
	for name, c := range map[string]struct{ soft, hard string }{
		"a cap per plan":      {"plan: p%d", "plan: p%d"},
		"a cap per route":     {"route: /p%d/v1/*", "route: /p%d/v1/*"},
		"caps that are wider": {"plan: p%d, zone: eu, model: m", "plan: p%d, zone: eu"},
		"hard plans":          {"plan: soft%d", "plan: hard%d"},
	} {
		t.Run(name, func(t *testing.T) {
			work := func(plans int) float64 {
				const common = "algorithm: quota, meter: m, key: tenant, period: month, onStoreFailure: open"
				var text []byte
				for i := range plans {
					text = fmt.Appendf(text, "- {id: s%d, limit: 1, soft: true, %s, match: {%s}}\n", i, common, fmt.Sprintf(c.soft, i))
					text = fmt.Appendf(text, "- {id: h%d, limit: 5, %s, match: {%s}}\n", i, common, fmt.Sprintf(c.hard, i))
				}
				policies := parse(t, string(text))
				return testing.AllocsPerRun(1, func() { quota.Lint(policies) })
			}
			assert.Less(t, work(200)/work(20), 15.0)
		})
	}
}
