package quota

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func policyFor(id int, match Conditions) Policy {
	return Policy{ID: fmt.Sprintf("p%05d", id), MatchAny: match, Key: []string{"apiKey"}, Numbers: Numbers{Capacity: new(int64)}}
}

func TestTheLookupAgreesWithTryingEveryPolicy(t *testing.T) {
	words := func(list string) *rapid.Generator[string] { return rapid.SampledFrom(strings.Split(list, " ")) }
	const addresses = " x 10.0.0.1 10.0.1.1 ::ffff:10.0.0.1 64:ff9b::10.0.0.1 1::1 1::2 1::1:1 1::/64 1::1/64 1:0:0:1::1 1::1%a"
	patterns := map[string]*rapid.Generator[string]{
		"plan":  words("a * b "),
		"host":  rapid.StringMatching(`[ab*]{0,4}`),
		"ip":    words("10.0.0.0/8 10.0.0.0/24 10.0.0.1/32 0.0.0.0/0 ::/0 1::/48 1::/112 ::ffff:10.0.0.0/120 10.* " + addresses),
		"route": rapid.StringMatching(`(GET |\*)?(/(a|A|\{x\}|a\{x\}|\{x\}a|a\{x\}a|\{x\}b\{y\}|\*|a\*|\*a|a\*a)){1,3}`),
	}
	conditions := rapid.Custom(func(t *rapid.T) Conditions {
		all := Conditions{}
		for _, name := range rapid.SliceOfN(words("plan host ip route"), 0, 3).Draw(t, "names") {
			all[name] = rapid.SliceOfN(patterns[name], 1, 2).Draw(t, name)
		}
		return all
	})
	hosts := rapid.StringMatching(`[ab]{0,4}`)
	routes := rapid.StringMatching(`(GET |PUT )?(/(a|A|b|aa|ab|aba|\.\.|)){1,3}`)

	rapid.Check(t, func(t *rapid.T) {
		var policies []Policy
		for _, match := range rapid.SliceOfN(conditions, 10, 30).Draw(t, "matches") {
			except := rapid.SliceOfN(conditions, 0, 1).Draw(t, "except")
			for range rapid.SampledFrom([]int{1, 2, 12}).Draw(t, "copies") { // enough for a group
				p := policyFor(len(policies), match)
				p.IgnoreRouteCase = len(policies)%2 == 0
				if len(policies)%3 == 0 {
					p.Except = except
				}
				policies = append(policies, p)
			}
		}
		x := NewIndex(Set{Policies: policies}, nil)

		for range 40 {
			attributes := map[string]string{
				"plan": words("a b ").Draw(t, "plan"), "host": hosts.Draw(t, "host"),
				"ip": words(addresses).Draw(t, "ip"), "route": routes.Draw(t, "route"),
			}
			r := x.lookup.parse(attributes)
			want := []int{}
			for i, m := range x.fullMatchers() {
				if m.matches(&r) {
					want = append(want, i)
				}
			}
			require.Equal(t, want, x.lookup.find([]int{}, attributes), attributes)
		}
	})
}

// shape is a family of policies, and the request that meets each. X and Y stand for the two halves of a policy's number.
type shape struct{ match, request string }

var shapes = map[string]shape{
	"value":             {"tenant=tX-Y", "tenant=tX-Y"},
	"two values":        {"tenant=tX,model=mY", "tenant=tX,model=mY"},
	"prefix":            {"tenant=tX-Y-*", "tenant=tX-Y-a"},
	"suffix":            {"host=*.tX-Y.example", "host=a.tX-Y.example"},
	"prefix and suffix": {"host=api.*.tX-Y.example", "host=api.a.tX-Y.example"},
	"IPv4 network":      {"ip=10.X.Y.0/24", "ip=10.X.Y.1"},
	"IPv6 network":      {"ip=2001:db8:X:Y::/64", "ip=2001:db8:X:Y::/64"},
	"IPv6 address":      {"ip=2001:db8::X:Y", "ip=2001:db8::X:Y"},
	"route":             {"route=GET /v1/sX/rY", "route=GET /v1/sX/rY"},
	"route prefix":      {"route=GET /v1/sX/rY/*", "route=GET /v1/sX/rY/a"},
	"route suffix":      {"route=GET /v1/*/sX/rY", "route=GET /v1/a/sX/rY"},
	"route template":    {"route=/v1/{tenant}/sX/{id}/rY", "route=GET /v1/a/sX/b/rY"},
	"segment suffix":    {"route=/v1/{id}.sX-Y/r", "route=GET /v1/a.sX-Y/r"},
}

// build returns an index of side × side policies, and requests that meet them in scattered order.
func (s shape) build(side, requestCount int) (*Index, []map[string]string) {
	fill := func(template string, n int) map[string]string {
		template = strings.ReplaceAll(template, "X", strconv.Itoa(100+n/side))
		template = strings.ReplaceAll(template, "Y", strconv.Itoa(100+n%side))
		attributes := map[string]string{"plan": "free"}
		for pair := range strings.SplitSeq(template, ",") {
			name, value, _ := strings.Cut(pair, "=")
			attributes[name] = value
		}
		return attributes
	}

	policies := make([]Policy, side*side)
	for i := range policies {
		policies[i] = policyFor(i, nil)
		policies[i].Match = fill(s.match, i)
	}
	requests := make([]map[string]string, requestCount)
	for i := range requests {
		requests[i] = fill(s.request+",apiKey=k", i*7919%len(policies))
	}
	return NewIndex(Set{Policies: policies}, nil), requests
}

func TestARequestVisitsOnlyThePolicyThatItMeets(t *testing.T) {
	for name, s := range shapes {
		x, requests := s.build(10, 100)
		for _, attributes := range requests {
			require.Len(t, slices.Compact(x.lookup.all.find(nil, new(x.lookup.parse(attributes)))), 1, name)
		}
	}
}

// BenchmarkMatching reports the time to match among 10,000 policies relative to 100. The goal is at most 2.
func BenchmarkMatching(b *testing.B) {
	for name, s := range shapes {
		b.Run(name, func(b *testing.B) {
			var indexes [2]*Index
			var requests [2][]map[string]string
			for size, side := range []int{10, 100} {
				indexes[size], requests[size] = s.build(side, 10_000)
			}

			const batch = 100 // far shorter than a time slice, so that the median excludes other processes
			var samples [2][]float64
			for b.Loop() {
				for size, x := range indexes {
					for some := range slices.Chunk(requests[size], batch) {
						began := b.Elapsed()
						for _, r := range some {
							if len(x.Resolve(r)) != 1 {
								b.Fatal("no single match for", r)
							}
						}
						samples[size] = append(samples[size], float64(b.Elapsed()-began)/batch)
					}
				}
			}
			median := func(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }
			few := median(samples[0])
			many := median(samples[1])
			b.ReportMetric(few, "ns/among-100")
			b.ReportMetric(many, "ns/among-10000")
			b.ReportMetric(many/few, "ratio")
		})
	}
}
