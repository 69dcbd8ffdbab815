package quota_test

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/rogpeppe/go-internal/txtar"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirhq/weir/quota"
)

var update = flag.Bool("update", false, "write the messages of testdata/problems.txtar anew")

func TestParseNamesEveryProblem(t *testing.T) {
	const file = "testdata/problems.txtar"
	cases, err := txtar.ParseFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for i, c := range cases.Files {
		document, want, _ := strings.Cut(string(c.Data), "# ")
		_, err := quota.Parse([]byte(document))
		if !errors.Is(err, quota.ErrInvalid) {
			t.Errorf("%s: got error %v", c.Name, err)
			continue
		}
		got := strings.ReplaceAll(err.Error(), "\n", "\n# ") + "\n"
		if got != want && !*update {
			t.Errorf("%s:\n%s\nwant (-update rewrites it)\n%s", c.Name, got, want)
		}
		cases.Files[i].Data = []byte(document + "# " + got)
	}
	if *update {
		if err := os.WriteFile(file, txtar.Format(cases), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func parse(t *testing.T, document string) []quota.Policy {
	t.Helper()
	policies, err := quota.Parse([]byte(document))
	if err != nil {
		t.Fatalf("%v in\n%s", err, document)
	}
	return policies
}

const document = `
policies:
  - id: api-free
    match: { plan: free }
    key: [apiKey]
    algorithm: token-bucket
    capacity: 20             # burst
    refillPerMinute: 100     # sustained rate
    onStoreFailure: local
  - id: login
    match: { route: "POST /auth/login" }
    key: [ip, username]
    algorithm: sliding-log
    limit: 10
    window: 60s
    onStoreFailure: closed
`

func TestParse(t *testing.T) {
	capacity, limit := int64(20), int64(10)
	want := []quota.Policy{{
		ID: "api-free", Match: map[string]string{"plan": "free"}, Key: []string{"apiKey"}, Algorithm: quota.TokenBucket,
		Numbers: quota.Numbers{Capacity: &capacity, RefillPerMinute: 100}, OnStoreFailure: quota.Local,
	}, {
		ID: "login", Match: map[string]string{"route": "POST /auth/login"}, Key: []string{"ip", "username"}, Algorithm: quota.SlidingLog,
		Numbers: quota.Numbers{Limit: &limit, Window: quota.Duration(time.Minute)}, OnStoreFailure: quota.Closed,
	}}
	if got := parse(t, document); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
}

// policy makes valid policies of every kind.
var name = rapid.StringOfN(rapid.RuneFrom(nil, unicode.L, unicode.N, unicode.P, unicode.S), 1, 9, -1)

var policy = rapid.Custom(func(t *rapid.T) quota.Policy {
	pick := func(values ...string) string { return rapid.SampledFrom(values).Draw(t, "choice") }
	count := rapid.Int64Range(0, 1<<40).Draw(t, "count")
	p := quota.Policy{
		ID:             rapid.StringMatching(`[A-Za-z0-9_.:/-]{1,64}`).Draw(t, "id"),
		Match:          rapid.MapOfN(name, rapid.StringMatching(`[^*]*\*?`), 0, 3).Draw(t, "match"),
		Key:            rapid.SliceOfN(name, 0, 3).Draw(t, "key"),
		Algorithm:      pick("", quota.TokenBucket, quota.SlidingLog, quota.Concurrency, quota.Quota),
		Scope:          pick("", quota.Global, quota.Regional),
		OnStoreFailure: pick(quota.Local, quota.Open, quota.Closed),
		Shadow:         rapid.Bool().Draw(t, "shadow"),
	}
	if rapid.Bool().Draw(t, "borrowWait") {
		p.BorrowWait = new(quota.Duration(rapid.Int64Range(0, int64(quota.DefaultBorrowWait)).Draw(t, "wait")))
	}
	conditions := func(least int) *rapid.Generator[quota.Conditions] {
		return rapid.Custom(func(t *rapid.T) quota.Conditions {
			return quota.Conditions{"any " + name.Draw(t, "name"): rapid.SliceOfN(rapid.String(), least, 3).Draw(t, "patterns")}
		})
	}
	if rapid.Bool().Draw(t, "lists") {
		p.MatchAny, p.Except = conditions(2).Draw(t, "matchAny"), rapid.SliceOfN(conditions(1), 0, 2).Draw(t, "except")
	}
	switch p.Algorithm {
	case quota.Quota:
		p.Scope, p.Limit, p.Period, p.TimeZone, p.ResetDay = "", &count, quota.PeriodMonth, "Asia/Kolkata", 31
		p.NotifyAt, p.Secret, p.Unit = []int{80, 100}, p.Key, "tokens"
	case quota.SlidingLog:
		p.Limit, p.Window = &count, quota.Duration(rapid.Int64Range(int64(time.Millisecond), int64(100*time.Hour)).Draw(t, "window"))
	case quota.Concurrency:
		p.Limit, p.Lease = &count, quota.Duration(time.Minute)
	default:
		p.Capacity, p.RefillPerHour = &count, rapid.Float64Range(1<<25, 1<<40).Draw(t, "refill")
		p.Enforcement = pick("", quota.Exact, quota.Leased)
		p.SubBuckets = rapid.IntRange(0, 64).Draw(t, "subBuckets")
	}
	return p
})

// What is valid survives the way through a document, and through the JSON that the API and the database hold.
func TestPoliciesSurvive(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.SliceOfNDistinct(policy, 0, 3, func(p quota.Policy) string { return p.ID }).Draw(t, "policies")
		text, err := quota.Marshal(want)
		if err != nil {
			t.Fatal(err)
		}
		got, err := quota.Parse(text)
		if changes := quota.Diff(want, got); err != nil || len(changes) > 0 {
			t.Fatalf("%v, %q after\n%s", err, changes, text)
		}
		text, err = json.Marshal(want)
		if err != nil {
			t.Fatal(err)
		}
		var stored []quota.Policy
		require.NoError(t, json.Unmarshal(text, &stored))
		require.Empty(t, quota.Diff(want, stored))
		var objects []map[string]any
		if err := json.Unmarshal(text, &objects); err != nil {
			t.Fatal(err)
		}
		got, err = quota.Decode(objects)
		if changes := quota.Diff(want, got); err != nil || len(changes) > 0 {
			t.Fatalf("%v, %q after\n%s", err, changes, text)
		}
	})
}

func FuzzParse(f *testing.F) {
	f.Add(document)
	f.Add(informal)
	f.Add("- {id: q, algorithm: quota, limit: 5 per month, timeZone: Asia/Tokyo, match: {route: ['/a/{b}/*', GET /c]}, except: {ip: 10.0.0.0/8}, onStoreFailure: open}")
	f.Add("policies: [&a {id: a, match: {b: c}}, *a, {<<: *a, ? [x] : y}]")
	f.Fuzz(func(t *testing.T, document string) {
		policies, err := quota.Parse([]byte(document))
		if err != nil {
			if !errors.Is(err, quota.ErrInvalid) || policies != nil {
				t.Fatalf("%v with %v", policies, err)
			}
			return
		}
		text, err := quota.Marshal(policies)
		if err != nil {
			t.Fatal(err)
		}
		again, err := quota.Parse(text)
		if changes := quota.Diff(policies, again); err != nil || len(changes) > 0 {
			t.Fatalf("%v, %q after\n%s", err, changes, text)
		}
		quota.Lint(policies)
		require.Empty(t, quota.NewIndex(quota.Set{Policies: policies}, nil).Skipped())
	})
}

func TestDecodeNamesFieldsWithoutLines(t *testing.T) {
	_, err := quota.Decode([]map[string]any{{"id": "a", "capacity": 1.5, "onStoreFailure": "local"}})
	if want := "policies[0].capacity: must be a whole number up to 2^40; write for example 20"; err == nil || err.Error() != want {
		t.Errorf("got %v", err)
	}
	if policies, err := quota.Decode(nil); err != nil || len(policies) > 0 {
		t.Errorf("got %v, %v", policies, err)
	}
}

func TestWith(t *testing.T) {
	policies := parse(t, document)
	numbers := func(object map[string]any) quota.Numbers {
		n, err := quota.DecodeNumbers(object)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	if p, err := policies[0].With(numbers(map[string]any{"unlimited": true})); err != nil || !p.Unlimited || p.Capacity != nil {
		t.Errorf("got %+v, %v", p, err)
	}
	if _, err := policies[1].With(numbers(map[string]any{"capacity": 5.})); !errors.Is(err, quota.ErrInvalid) || !strings.HasPrefix(err.Error(), "capacity: ") {
		t.Errorf("a log with a capacity: got %v", err)
	}
	if _, err := quota.DecodeNumbers(map[string]any{"shadow": true}); !errors.Is(err, quota.ErrInvalid) {
		t.Errorf("an override of something else: got %v", err)
	}
}

func TestDiff(t *testing.T) {
	after := strings.NewReplacer("capacity: 20", "capacity: 30\n    shadow: true", "plan: free", "plan: pro", "id: login", "id: sign-in").Replace(document)
	got := quota.Diff(parse(t, document), parse(t, after))
	want := []string{
		"api-free: match {plan: free} -> {plan: pro}",
		"api-free: capacity 20 -> 30",
		"api-free: shadow false -> true",
		"login: removed",
		"sign-in: added",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestARateIsWrittenWithoutEndlessDecimals(t *testing.T) {
	withRate := func(rate string) []quota.Policy {
		return parse(t, `- { id: p, match: { plan: free }, key: k, limit: "`+rate+`", onStoreFailure: open }`)
	}
	assert.Equal(t, []string{"p: capacity 1000 -> 2000", "p: refillPerDay 142.86 -> 285.71"}, quota.Diff(withRate("1000/7d"), withRate("2000/7d")))
	assert.Equal(t, []string{"p: refillPerDay 142.85714285714286 -> 142.86"}, quota.Diff(withRate("1000/7d"), withRate("142.86/d, burst 1000")))

	rapid.Check(t, func(t *rapid.T) {
		rate := fmt.Sprintf("%d/%d%s%s", rapid.IntRange(20, 100_000).Draw(t, "count"), rapid.IntRange(1, 500).Draw(t, "units"),
			rapid.SampledFrom([]string{"s", "m", "h", "d", "w"}).Draw(t, "unit"), rapid.SampledFrom([]string{"", ", burst 20"}).Draw(t, "burst"))
		text, err := quota.Marshal(withRate(rate))
		require.NoError(t, err)
		assert.NotRegexp(t, `\.\d{10}`, string(text))

		read, err := quota.Parse(text)
		require.NoError(t, err)
		assert.Equal(t, withRate(rate), read)
	})
}

func TestLint(t *testing.T) {
	if got := quota.Lint(parse(t, document)); len(got) > 0 {
		t.Errorf("got %q", got)
	}
	got := quota.Lint(parse(t, `policies:
- { id: all, capacity: 100, refillPerSecond: 10, onStoreFailure: open }
- { id: fast, key: [apiKey], capacity: 10, refillPerSecond: 100, onStoreFailure: open }
- { id: fast-here, key: [apiKey], scope: regional, capacity: 10, refillPerSecond: 100, onStoreFailure: open }
- { id: large, key: [ip], algorithm: sliding-log, limit: 1000000, window: 24h, onStoreFailure: open }`))
	for i, want := range []string{"all: has no key", "fast: .*capacity of 30", "large: keeps an entry"} {
		if i >= len(got) || !regexp.MustCompile(want).MatchString(got[i]) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if len(got) != 3 {
		t.Errorf("got %q", got)
	}
}

func TestSchema(t *testing.T) {
	text, err := json.Marshal(quota.Schema())
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{`"required":["id","onStoreFailure"]`, `"enum":["local","open","closed"]`, `"capacity":{"description":"Token buckets: the burst size, up to 2^40. It needs exactly one refill rate, except for 0, which admits nothing. Default: set by limit.","type":["integer","string"]}`} {
		if !strings.Contains(string(text), want) {
			t.Errorf("%s is not in %s", want, text)
		}
	}
}

func TestSchemaDescribesEveryField(t *testing.T) {
	var seen []string
	var visit func(path string, schema map[string]any)
	visit = func(path string, schema map[string]any) {
		if items, ok := schema["items"].(map[string]any); ok {
			visit(path, items)
		}
		properties, _ := schema["properties"].(map[string]any)
		for name, value := range properties {
			property, _ := value.(map[string]any)
			require.NotEmpty(t, property["description"], "add %q to fieldHelp in schema_help.go", name)
			seen = append(seen, path+name)
			visit(path+name+".", property)
		}
	}
	visit("", quota.Schema())
	require.Subset(t, seen, []string{"policies.burst", "policies.lockFor", "policies.denial.status"})
}

func TestAnEmptyDescriptionIsNone(t *testing.T) {
	policies, err := quota.Parse([]byte("policies:\n- id: p\n  description:\n  limit: 1/min\n  onStoreFailure: open\n"))
	require.NoError(t, err)
	require.Empty(t, policies[0].Description)
}
