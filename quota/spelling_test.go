package quota_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/quota"
)

func withFields(fields string) string {
	return "- id: p\n  key: k\n  onStoreFailure: open\n  " + strings.ReplaceAll(fields, "; ", "\n  ")
}

func TestCommonSpellingsMeanWhatTheySay(t *testing.T) {
	const day = "algorithm: quota; period: day; "
	for written, meant := range map[string]string{
		"limit: 100 rpm":                              "capacity: 100; refillPerMinute: 100",
		"limit: 5RPS, burst 1k":                       "capacity: 1000; refillPerSecond: 5",
		"limit: 10k/day":                              "capacity: 10000; refillPerDay: 10000",
		"limit: 1_000/min":                            "capacity: 1000; refillPerMinute: 1000",
		"limit: 10_000 rpm, burst 2_000":              "capacity: 2000; refillPerMinute: 10000",
		"algorithm: quota; limit: 1_000_000/month":    "algorithm: quota; limit: 1000000; period: month",
		"limit: 43200/86400s":                         "capacity: 43200; refillPerSecond: 0.5",
		"limit: 43200 per 86,400 seconds, burst 9":    "capacity: 9; refillPerSecond: 0.5",
		"limit: 10/500ms":                             "capacity: 10; refillPerSecond: 20",
		"limit: 30/1.5h":                              "capacity: 30; refillPerHour: 20",
		"limit: 45/1m30s burst 5":                     "capacity: 5; refillPerSecond: 0.5",
		"algorithm: sliding-log; limit: 1000/86400s":  "algorithm: sliding-log; limit: 1000; window: 24h",
		"algorithm: sliding-log; limit: 5/1h 30min":   "algorithm: sliding-log; limit: 5; window: 90m",
		"algorithm: sliding-log; limit: 5/1100ms":     "algorithm: sliding-log; limit: 5; window: 1.1s",
		"limit: 0.5/s":                                "capacity: 1; refillPerSecond: 0.5",
		"limit: 0.125/s":                              "capacity: 1; refillPerSecond: 0.125",
		"limit: 100/min; burst: 20":                   "capacity: 20; refillPerMinute: 100",
		"burst: 2K; refillPerHour: 1.5k":              "capacity: 2000; refillPerHour: 1500",
		"capacity: 10.0; refillPerSecond: 1.125":      "capacity: 10; refillPerSecond: 1.125",
		"algorithm: quota; limit: 1.1M calls a month": "algorithm: quota; limit: 1100000; period: month",
		day + "limit: 4.35k; notifyAt: [80%, 100 %]":  day + "limit: 4350; notifyAt: [80, 100]",
		day + "limit: 5; notifyAt: 80%":               day + "limit: 5; notifyAt: [80]",
	} {
		assert.Equal(t, parse(t, withFields(meant)), parse(t, withFields(written)), written)
	}
	described := parse(t, withFields("limit: 1/s; match: { plan: [a, b] }; description: |\n    Free plan.\n    See the price list.\n"))
	assert.Equal(t, "Free plan.\nSee the price list.", described[0].Description)
	text, err := quota.Marshal(described)
	require.NoError(t, err)
	assert.Equal(t, described, parse(t, string(text)))
}

func TestAmbiguousNumbersAreRefused(t *testing.T) {
	for written, problem := range map[string]string{
		"algorithm: quota; period: day; limit: 10.000":      "limit: 10.000 is ambiguous, since a dot can separate thousands or decimals; write 10000 or 10",
		`algorithm: quota; period: day; limit: "1.000.000"`: "write 1000000",
		"limit: 1.234/s":   "write 1234 or 1.2340",
		"limit: 5/0s":      "must be a whole number or a rate",
		"limit: 5/86.400s": "must be a whole number or a rate",
		"algorithm: sliding-log; limit: 5/99999w": "between 1ms and ten years",
		"algorithm: quota; limit: 1000/86400s":    "must be per hour, day, week, month or year in a quota",
		"limit: 1_/s":                             "must be a whole number or a rate",
		"limit: 1.500k/day":                       "1.500 is ambiguous",
		"limit: 5/s, burst 1.000":                 "must be a whole number or a rate",
		"capacity: 2.000; refillPerDay: 1":        "capacity: 2.000 is ambiguous",
		"capacity: 1; refillPerDay: 1.500":        "write 1500 or 1.5",
		"capacity: 1.5; refillPerDay: 1":          "must be a whole number",
		"capacity: 1; refillPerDay: 1,5":          "must be a number",
		"algorithm: sliding-log; limit: 0.5/s":    "has a fraction",
		"limit: 5/s, burst 2; burst: 3":           "burst: is another name for the capacity",
		"algorithm: quota; limit: 5/d; burst: 3":  "burst: is for algorithm token-bucket",
	} {
		_, err := quota.Parse([]byte(withFields(written)))
		assert.ErrorContains(t, err, problem, written)
	}
}

func TestAnOverrideTakesARate(t *testing.T) {
	bucket, monthly := parse(t, withFields("limit: 1/s"))[0], parse(t, withFields("algorithm: quota; limit: 1/month"))[0]
	n, err := bucket.DecodeNumbers(map[string]any{"limit": "1k/min", "burst": 200.})
	require.NoError(t, err)
	assert.Equal(t, quota.Numbers{Capacity: new(int64(200)), RefillPerMinute: 1000}, n)
	n, err = monthly.DecodeNumbers(map[string]any{"limit": "2M per month"})
	require.NoError(t, err)
	assert.Equal(t, quota.Numbers{Limit: new(int64(2_000_000))}, n)
	for limit, problem := range map[string]string{"5/day": "the quota counts per month", "10.000": "ambiguous"} {
		_, err = monthly.DecodeNumbers(map[string]any{"limit": limit})
		assert.ErrorContains(t, err, problem)
	}
	_, err = bucket.DecodeNumbers(map[string]any{"limit": "100/M"})
	assert.ErrorContains(t, err, "minutes or months")
}

func TestLintNamesTheLikelyMeaning(t *testing.T) {
	lint := func(fields string) string {
		text := fmt.Sprintf("- { <<: { id: p, key: k, limit: 1/day, onStoreFailure: open }, %s }", fields)
		return strings.Join(append(quota.LintFiles([]quota.File{{Text: text}}), quota.Lint(parse(t, text))...), "\n")
	}
	for fields, warning := range map[string]string{
		`key: api_key`:                                         "gateways send apiKey, not api_key",
		`key: client-ip`:                                       "gateways send ip",
		`match: { path: /orders }`:                             "gateways send route, not path",
		`except: { method: GET }`:                              "gateways send route, not method",
		`match: { plan: “free” }`:                              "typographic quotes",
		`match: { plan: free|trial }`:                          "write a list",
		`match: { plan: "free,trial" }`:                        "write a list",
		`match: { plan: free or trial }`:                       "write a list",
		`match: { plan: "!free" }`:                             "under except",
		`match: { plan: "^free-.*$" }`:                         "not as a regular expression",
		`limit: 100/M`:                                         "is per minute",
		`match: { apiKey: sk_live_123 }`:                       "apiKey pattern never matches behind a gateway",
		`match: { apiKey: "sk_test_*" }`:                       "never matches behind a gateway",
		`match: { route: "GET /orders/*" }`:                    `write ["GET /orders", "GET /orders/*"]`,
		`algorithm: quota, soft: true, onStoreFailure: closed`: "no effect in a soft quota",
		`scope: regional, borrowWait: 1s`:                      "borrowWait has no effect",
	} {
		assert.Contains(t, lint(fields), warning, fields)
	}
	for name, meant := range map[string]string{"api_key": "apiKey", "path": "route", "tennant": "tenant", "plan": ""} {
		assert.Equal(t, meant, quota.NearestAttribute(name, []string{"apiKey", "route", "tenant"}))
	}
	assert.NotContains(t, lint(`match: { apiKey: sk_live_123 }`), "sk_live")
	for _, fields := range []string{
		`match: { route: [/orders, "GET /orders/*"] }`, `match: { route: "/api/*" }`, `except: { route: "/public/*" }`, `match: { route: "/*" }`,
		`match: { user: "auth0|5f7c8ec7", host: "api.*", apiKey: [0123456789abcdef, "*", ""] }`, `limit: 100/m`, `match: { tenant: Land of Oz }`,
	} {
		assert.Empty(t, lint(fields), fields)
	}
}

func TestADiffNamesDefaults(t *testing.T) {
	before := parse(t, withFields("algorithm: token-bucket; limit: 1/s; borrowWait: 1s; shadow: true"))
	assert.Equal(t, []string{"p: algorithm token-bucket -> token-bucket (default)", "p: borrowWait 1s -> 300ms (default)", "p: shadow true -> false"},
		quota.Diff(before, parse(t, withFields("limit: 1/s"))))

	const monthly = "algorithm: quota; limit: 1/month"
	assert.Equal(t, []string{"p: borrowWait none -> 300ms"},
		quota.Diff(parse(t, withFields(monthly)), parse(t, withFields(monthly+"; borrowWait: 300ms"))), "a quota has no default")
}
