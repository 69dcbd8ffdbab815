package quota_test

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirhq/weir/quota"
)

func index(t *testing.T, document string) *quota.Index {
	t.Helper()
	return quota.NewIndex(quota.Set{Policies: parse(t, document)}, nil)
}

// single returns the index of one policy with these fields.
func single(t *testing.T, fields string) *quota.Index {
	t.Helper()
	return index(t, "- { <<: { id: p, key: k, limit: 1/day, onStoreFailure: open }, "+fields+" }")
}

func routePolicy(id, pattern string) quota.Policy {
	return quota.Policy{ID: id, Match: map[string]string{"route": pattern}, Numbers: quota.Numbers{Capacity: new(int64)}}
}

func TestRootPathIsOptional(t *testing.T) {
	for _, c := range []struct{ fields, matching, others string }{
		{`match: {route: GET /reports}`, "GET /reports|GET /api/reports|GET //api/reports/", "PUT /api/reports|GET /apireports|GET /api/api/reports"},
		{`match: {route: /api/reports}`, "GET /reports|GET /api/reports", "GET /api"},
		{`match: {route: /Reports}, ignoreRouteCase: true`, "GET /api/REPORTS", "GET /api"},
		{`match: {route: /}`, "GET /|GET /api", "GET /api/a"},
		{`match: {route: /api}`, "GET /|GET /api", "GET /a"},
		{`except: {route: [/health, /api/docs]}`, "GET /a|GET /api/a|checkout", "GET /health|GET /api/health|GET /docs|GET /api/docs"},
	} {
		x := single(t, c.fields)
		for want, routes := range []string{c.others, c.matching} {
			for route := range strings.SplitSeq(routes, "|") {
				assert.Len(t, x.Resolve(map[string]string{"route": route, "weir.rootPath": "/api/"}), want, "%s against %q", c.fields, route)
			}
		}
	}
	ambiguous := map[string]string{"route": "GET /api/posts", "weir.route1": "GET /api/users/../posts", "weir.rootPath": "/api"}
	assert.Len(t, single(t, `match: {route: "/users/{id}/posts"}, except: {route: /posts}`).Resolve(ambiguous), 1)
}

const quotaFields = "algorithm: quota, "

func TestPHPReadingsOnlyAddRateLimits(t *testing.T) {
	for _, c := range []struct{ fields, matching, others string }{
		{`match: {route: POST /login}`, "POST /index.php/login|POST /App.PHP/Login/|POST //index%2Ephp%2Flogin|POST /login/index.php", "GET /index.php/login|POST /a.php/b.php/login|POST /a.phpx/login|POST /login/help.php"},
		{`match: {route: POST /app.php}`, "POST /app.php|POST /app.php/x|POST /app.php/x/b.php/y", "POST /app.phpx|POST /x/app.php/y"},
		{`match: {route: "/v1.2/users/{id}"}`, "GET /v1.2/index.php/users/7", "GET /v1.2/index.php/users"},
		{`match: {route: /}`, "GET /index.php", "GET /about.php"},
		{`except: {route: /health}`, "GET /index.php/health|GET /health/index.php", "GET /health"},
		{`except: {route: "/admin/*"}`, "GET /index.php/admin/a", "GET /admin/index.php|GET /admin/a.php|GET /admin/a.php/b"},
		{`except: {route: "*.css"}`, "GET /search.php/a.css", "GET /a.css"},
		{`except: {route: [/status.php, "/remote.php/*"]}`, "GET /status.php/x|GET /index.php/status.php", "GET /status.php|GET /remote.php/dav"},
		{`match: {route: /login}, except: {user: ""}`, "", "POST /index.php/login"},
		{quotaFields + `match: {route: [/login, /app.php]}`, "POST /login|POST /app.php", "POST /index.php/login|POST /app.php/x"},
		{quotaFields + `except: {route: /login}`, "POST /index.php/login", "POST /login"},
	} {
		t.Run(c.fields, func(t *testing.T) {
			x := single(t, c.fields)
			for want, routes := range []string{c.others, c.matching} {
				for route := range strings.FieldsFuncSeq(routes, func(r rune) bool { return r == '|' }) {
					assert.Len(t, x.Resolve(map[string]string{"route": route}), want, route)
				}
			}
		})
	}

	ambiguous := map[string]string{"route": "GET /posts", "weir.route1": "GET /index.php/users/../posts"}
	assert.Len(t, single(t, `match: {route: "/users/{id}/posts"}`).Resolve(ambiguous), 1)
}

func TestAQuotaLeavesEverySpellingToTheQuotaThatMatchesIt(t *testing.T) {
	routes := []string{"GET /search", "HEAD /search", "GET /Search", "HEAD /Search", "POST /search"}
	// want has each route's policies: m has the pattern under match, and e under except.
	for _, c := range []struct{ fields, pattern, want string }{
		{quotaFields, "GET /search", "m,m,m,m,e"},
		{quotaFields, "HEAD /search", "e,m,e,m,e"},
		{quotaFields, "GET *", "m,m,m,m,e"},
		{quotaFields, "*/search", "m,m,m,m,m"},
		{quotaFields + "ignoreRouteCase: true,", "GET /search", "m,m,m,m,e"},
		{quotaFields + "ignoreRouteCase: false,", "GET /search", "m,m,e,e,e"},
		{"", "GET /search", "m,em,em,em,e"},
		{"ignoreRouteCase: true,", "GET /search", "m,em,m,em,e"},
	} {
		t.Run(c.fields+c.pattern, func(t *testing.T) {
			x := index(t, fmt.Sprintf(`
- { id: m, %s match: { route: %q }, key: k, limit: 1/day, onStoreFailure: open }
- { id: e, %[1]s except: { route: %q }, key: k, limit: 1/day, onStoreFailure: open }`, c.fields, c.pattern))

			got := make([]string, len(routes))
			for i, route := range routes {
				for _, l := range x.Resolve(map[string]string{"route": route}) {
					got[i] += l.Policy.ID
				}
			}
			assert.Equal(t, c.want, strings.Join(got, ","))
		})
	}

	t.Run("beside a rate limit with the same except", func(t *testing.T) {
		limits := index(t, `
- { id: quota, algorithm: quota, except: { route: /search }, key: k, limit: 1/day, onStoreFailure: open }
- { id: rate, except: { route: /search }, key: k, limit: 1/day, onStoreFailure: open }`).Resolve(map[string]string{"route": "GET /Search"})
		require.Len(t, limits, 1)
		assert.Equal(t, "rate", limits[0].Policy.ID)
	})
}

// TestDocumentedExamples has the ordinary cases.
func TestMatchEdgeCases(t *testing.T) {
	for _, c := range []struct{ fields, attribute, matching, others string }{
		{`match: {route: "post  /login/"}`, "route", "POST /login|post //login/.|POST /login;jsessionid=1|POST /x/..;/%6Cogin?a=/b|POST /login%3Bx|POST /Login", "/login|POST /login%3F|POST /%256Cogin|"},
		{`match: {route: "* /caf%C3%A9"}`, "route", "GET /café|/caf%c3%a9", "GET /cafe"},
		{`match: {route: "/{id}"}`, "route", "GET /7|GET /{id}|GET /a%3Fb", "GET /|GET /7/8"},
		{`match: {route: "/f/{path...}"}`, "route", "GET /f/a/b", "GET /f"},
		{`match: {route: /}`, "route", "GET /|GET /a/..", "GET /a"},
		{`match: {route: "GET /v1/*"}`, "route", "GET /v1/|GET /v1/../x|GET //v1/x", "GET /v1"},
		{`match: {route: ["GET /s?q=1", checkout]}`, "route", "GET /s?q=1|checkout", "GET /s|GET /s?q=2"},
		{`match: {route: "GET /Users/{id}"}, ignoreRouteCase: true`, "route", "GET /USERS/7|GET /%55sers/7", "PUT /users/7"},
		{`except: {route: "GET /public/*"}`, "route", "GET /public/../admin|", "GET /public/a"},
		{`match: {path: "/a/{b}"}`, "path", "/a/{b}", "/a/7|/a/{b}/"},
		{`match: {v: "ab*ba"}`, "v", "abba|ab*ba", "aba"},
		{`match: {peer: 10.9.9.9/8}`, "peer", "10.0.0.1|::ffff:10.0.0.1|10.9.9.9/8", "10.1.0.0/16|10.0.0.1/64|x|"},
		{`match: {ip: 203.0.113.0/24}`, "ip", "64:ff9b::203.0.113.7|2002:cb00:7107::1", "64:ff9b::203.0.114.7|64:ff9b::/64"},
		{`match: {ip: "64:ff9b::cb00:7107"}`, "ip", "203.0.113.7|64:ff9b::cb00:7107", "203.0.113.8|64:ff9b::/64"},
		{`match: {ip: "2001:DB8::1"}`, "ip", "2001:db8::1|2001:db8::/64", "2001:db8::2|2001:db8:0:1::/64"},
		{`match: {ip: [0.0.0.0/0, 1.2.3.4, "1.*"]}`, "ip", "1.2.3.4", "::1"},
		{`except: [{plan: a, tier: b}, {plan: [c, d]}]`, "plan", "a|", "c|d"},
	} {
		x := single(t, c.fields)
		for want, values := range []string{c.others, c.matching} {
			for value := range strings.SplitSeq(values, "|") {
				assert.Len(t, x.Resolve(map[string]string{c.attribute: value}), want, "%s against %q", c.fields, value)
			}
		}
	}
}

func TestRoutesAgreeWithRegularExpressions(t *testing.T) {
	asRegexp := strings.NewReplacer("{x}", "[^/]*", "*", ".*")
	rapid.Check(t, func(t *rapid.T) {
		patterns := rapid.SliceOfN(rapid.StringMatching(`(GET |PUT |)(/(a|b|ab|a?\{x\}b?)){1,3}(/a?\*(b|/a)?)?`), 1, 30).Draw(t, "patterns")
		var policies []quota.Policy
		expressions := map[string]*regexp.Regexp{}
		for _, pattern := range slices.Compact(slices.Sorted(slices.Values(patterns))) {
			inverse := routePolicy("not "+pattern, "*") // exemptions are matched without the lookup tables
			inverse.Except = []quota.Conditions{{"route": {pattern}}}
			policies = append(policies, routePolicy(pattern, pattern), inverse)
			expressions[pattern] = regexp.MustCompile(`(^| )` + asRegexp.Replace(pattern) + "$")
		}
		x := quota.NewIndex(quota.Set{Policies: policies}, nil)
		for _, route := range rapid.SliceOfN(rapid.StringMatching(`(GET|PUT) (/(a|b|ab)){1,5}`), 20, 20).Draw(t, "routes") {
			test := quota.TestCase{Request: map[string]string{"route": route}}
			for id, e := range expressions {
				if !e.MatchString(route) {
					id = "not " + id
				}
				test.Expect = append(test.Expect, id)
			}
			require.Empty(t, test.Run(x), route)
		}
	})
}

// Normalising twice changes nothing, and a literal or prefix pattern matches its own text.
func FuzzRoute(f *testing.F) {
	f.Add("get /a/../%2e%2E/b;c=d//%25", "3F?q#f")
	f.Add("/users/{id}/", "{rest...}")
	f.Add("GET /a%2", "5")
	f.Add("GET  /a/.", "b")
	f.Fuzz(func(t *testing.T, prefix, rest string) {
		route := prefix + rest
		normal := quota.NormalizeRoute(route)
		require.Equal(t, normal, quota.NormalizeRoute(normal))
		if route != "" && !strings.Contains(route, "*") {
			x := quota.NewIndex(quota.Set{Policies: []quota.Policy{routePolicy("whole", route), routePolicy("prefix", prefix+"*")}}, nil)
			require.Len(t, x.Resolve(map[string]string{"route": route}), 2)
		}
	})
}

func TestIgnoreRouteCaseCountsSpellingsTogether(t *testing.T) {
	x := single(t, "key: [route, user], ignoreRouteCase: true")
	x.Override([]quota.Override{{Policy: "p", Key: []string{"GET /Ab", ""}, Numbers: &quota.Numbers{Capacity: new(int64(7))}}})
	upper, lower := x.Resolve(map[string]string{"route": "GET /AB"}), x.Resolve(map[string]string{"route": "GET /ab"})
	require.Equal(t, upper, lower)
	require.EqualValues(t, 7, upper[0].Capacity)
	require.Equal(t, "user", upper[0].MissingKey)
}

func TestLintFindsAttributesInTheWrongCase(t *testing.T) {
	for fields, want := range map[string]string{
		"key: [apikey], secret: apikey, match: {apikey: [a, b]}": "apiKey, not apikey",
		"key: [IP]":                  "ip, not IP",
		"except: [{Route: /health}]": "route, not Route",
	} {
		assert.Equal(t, []string{"p: gateways send " + want + "; attribute names are case-sensitive"}, quota.Lint(single(t, fields).Set().Policies))
	}
	split := single(t, "algorithm: quota, breakdown: [Route, apikey, model], secret: apikey")
	assert.Equal(t, []string{
		"p: gateways send route, not Route; attribute names are case-sensitive", "p: gateways send apiKey, not apikey; attribute names are case-sensitive",
	}, quota.Lint(split.Set().Policies))
	assert.Empty(t, quota.Lint(single(t, "key: [apikey], secret: apikey, match: {descriptor: apikey}").Set().Policies))
}

func TestLintKnowsWhatNodesSet(t *testing.T) {
	lint := func(match string) string {
		return strings.Join(quota.Lint(single(t, "key: [ip], match: {"+match+"}").Set().Policies), "")
	}
	assert.Empty(t, lint(`weir.known: ""`)+lint("weir.known: true"))
	assert.Contains(t, lint("weir.known: false"), `"" for all other callers`)
	assert.Contains(t, lint(`weir_known: ""`), "nodes set weir.known")
}

func TestLintFindsPatternsThatNeverMatch(t *testing.T) {
	for _, condition := range []string{
		`route: "GET /users/:id"`, `route: "GET users"`, `route: "GET|POST /a"`, `route: "GET /a, PUT /a"`, `route: "/a?b=c"`, `route: "^/a/.*"`,
		`route: "/a/{id:[0-9]+}"`, `route: "https://example.com/a"`, `route: ANY /a`, `ip: 10.0.0.0/33`, `ip: 10.0.0.1-10.0.0.9`, `plan: "free "`, `plan: "free, trial"`,
	} {
		assert.Len(t, quota.Lint(single(t, "match: {"+condition+"}").Set().Policies), 1, condition)
	}
	assert.Empty(t, quota.Lint(single(t, "match: {descriptor: route, route: api/users}").Set().Policies))
}

func TestLintNamesARouteWithAQuery(t *testing.T) {
	for _, route := range []string{"GET /search?q=*", "*/search?q=*", "*?debug=1", "GET *?debug=1", "search?q=1", "*/a#top"} {
		t.Run(route, func(t *testing.T) {
			for _, form := range []string{"match: {route: %q}", "except: [{route: [/health, %q]}]"} {
				warnings := quota.Lint(single(t, fmt.Sprintf(form, route)).Set().Policies)
				require.Len(t, warnings, 1)
				assert.Contains(t, warnings[0], "removes the query")
			}
		})
	}
	assert.Empty(t, quota.Lint(single(t, `match: {route: "users#show"}`).Set().Policies))
}

// A node skips a policy with a field that it does not know, so the coordinator must refuse one until all nodes do.
func TestEveryLaterFieldIsAFeature(t *testing.T) {
	known := slices.Concat(
		quota.SupportedFeatures(),
		strings.Fields("id match key algorithm scope onStoreFailure borrowWait enforcement subBuckets shadow"), // the first release
		strings.Fields("capacity refillPerSecond refillPerMinute refillPerHour refillPerDay limit window lease unlimited"),
		strings.Fields("period meter notifyAt soft resetDay timeZone"), // the feature quota
		strings.Fields("ipv4Prefix ipv6Prefix"),                        // the feature ipPrefix
	)
	for _, f := range reflect.VisibleFields(reflect.TypeFor[quota.Policy]()) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); len(name) > 1 {
			assert.True(t, slices.Contains(known, name), "add %q to features in features.go", name)
		}
	}
}

func TestFeatures(t *testing.T) {
	var seen []string
	for fields, want := range map[string]string{
		`match: {route: "GET /v1/*", ip: 1.2.3.4, plan: [a], path: /a/}, onMissingKey: share, borrowWait: 300ms`: "",

		`match: {route: "GET /{id}"}`:        "routePattern",
		`match: {route: GET /a/}`:            "routePattern",
		`match: {route: /a}`:                 "routePattern",
		`match: {plan: [a, "*b"]}`:           "innerWildcard matchList",
		`except: {ip: 10.0.0.0/8}`:           "cidr except",
		`key: route, ignoreRouteCase: true`:  "ignoreRouteCase",
		`denial: { status: 402 }`:            "denial",
		`key: ip, ipv6Prefix: 48`:            "ipPrefix",
		`key: ip, ipv6Prefix: 128`:           "ipPrefix keyDefaults",
		`description: Free plan`:             "description",
		`secret: [k]`:                        "secret",
		`overdraft: false`:                   "overdraft",
		`maxWait: 30s`:                       "maxWait",
		`borrowWait: 1s, onMissingKey: skip`: "longBorrowWait onMissingKey",
		`algorithm: quota, unit: tokens`:     "quota unit",
	} {
		got := single(t, fields).Set().Policies[0].Features()
		assert.Equal(t, want, strings.Join(got, " "), fields)
		seen = append(seen, got...)
	}
	seen = append(seen, (&quota.Policy{Algorithm: quota.Quota, Enforcement: quota.Leased}).Features()...)
	seen = append(seen, (&quota.Policy{Numbers: quota.Numbers{ResetDate: "03-15"}}).Features()...)
	seen = append(seen, (&quota.Policy{Bill: quota.Bill{"2xx"}, Breakdown: []string{"route"}}).Features()...)
	seen = append(seen, (&quota.Policy{Overflow: "credits"}).Features()...)
	seen = append(seen, (&quota.Policy{Algorithm: quota.SlidingLog, Overdraft: new(false), LockFor: 1}).Features()...)
	seen = append(seen, (&quota.Policy{Algorithm: quota.Concurrency, Overdraft: new(false)}).Features()...)
	assert.Equal(t, quota.SupportedFeatures(), slices.Compact(slices.Sorted(slices.Values(seen))))
}

func TestAPolicyCountsAddressesByTheirNetwork(t *testing.T) {
	for fields, groups := range map[string][][]string{
		"ipv6Prefix: 48": {
			{"2001:db8:7::/48", "2001:db8:7::/64", "2001:DB8:7:ffff::1", "[2001:db8:7::1]:443"}, {"2001:db8:8::/64"}, {"203.0.113.7"}, {"203.0.113.8"}, {"unknown"}, {""},
		},
		"ipv4Prefix: 24": {{"203.0.113.0/24", "203.0.113.7", "64:ff9b::203.0.113.8"}, {"203.0.114.0/24", "203.0.114.7"}, {"2001:db8:7::/64"}, {"2001:db8:7:1::/64"}},
	} {
		x, keys := single(t, "key: ip, "+fields), map[string]bool{}
		for _, group := range groups {
			for _, ip := range group {
				attributes := map[string]string{"ip": ip}
				limit := x.Resolve(attributes)[0]
				keys[limit.Key] = true
				if len(group) > 1 {
					assert.Equal(t, group[:1], limit.Customer(attributes), ip)
				}
			}
		}
		assert.Len(t, keys, len(groups), fields)
	}
}
