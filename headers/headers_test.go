package headers_test

import (
	"math"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dunglas/httpsfv"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/quota"
)

func byName(fields []*weirv1.Header) map[string]string {
	m := map[string]string{}
	for _, h := range fields {
		m[h.GetName()] = h.GetValue()
	}
	return m
}

func TestVectors(t *testing.T) {
	for _, c := range []struct {
		p                   headers.Policy
		limit, state, retry string
	}{
		{headers.Policy{Name: "default", Quota: 100, Window: time.Minute, Remaining: 99, Reset: 50 * time.Second}, `"default";q=100;w=60`, `"default";r=99;t=50`, ""},
		{headers.Policy{Name: "burst", Quota: 100, Window: time.Minute, Remaining: 20, Reset: time.Millisecond}, `"burst";q=100;w=60`, `"burst";r=20;t=1`, ""},
		{headers.Policy{Name: "default", Quota: 100, Window: time.Minute, Reset: 4001 * time.Millisecond, Denied: true}, `"default";q=100;w=60`, `"default";r=0;t=5`, "5"},
		{headers.Policy{Name: "default", Quota: 10, Window: time.Second, Remaining: -3, Reset: -time.Second}, `"default";q=10;w=1`, `"default";r=0;t=0`, ""},
		{headers.Policy{Name: "bw", Quota: 65535, Window: 10 * time.Second, Unit: "content-bytes", Remaining: 300}, `"bw";q=65535;qu="content-bytes";w=10`, `"bw";r=300;t=0`, ""},
		{headers.Policy{Name: "inflight", Quota: 5, Unit: "concurrent-requests", Reset: time.Second}, `"inflight";q=5;qu="concurrent-requests"`, `"inflight";r=0;t=1`, ""},
		{headers.Policy{Name: "big", Quota: 1 << 60, Window: time.Second, Remaining: 1 << 60, Reset: time.Second}, `"big";q=999999999999999;w=1`, `"big";r=999999999999999;t=1`, ""},
		{headers.Policy{Name: "sub", Quota: 10, Window: 100 * time.Millisecond, Remaining: 1, Reset: 50 * time.Millisecond}, `"sub";q=10;w=1`, `"sub";r=1;t=1`, ""},
		{headers.Policy{Name: `we"ird\x`, Quota: 1, Window: time.Second, Reset: 5 * time.Second}, `"we\"ird\\x";q=1;w=1`, `"we\"ird\\x";r=0;t=5`, ""},
		{headers.Policy{Name: "never", Quota: 10, Window: time.Second, Remaining: 10, Denied: true}, `"never";q=10;w=1`, `"never";r=10`, ""},
	} {
		h := byName(headers.For([]headers.Policy{c.p}, false))
		want := map[string]string{"RateLimit-Policy": c.limit, "RateLimit": c.state}
		if c.retry != "" {
			want["Retry-After"] = c.retry
		}
		assert.Equal(t, want, h)
	}
}

func TestTheMostRestrictiveComesFirst(t *testing.T) {
	burst := headers.Policy{Name: "burst", Quota: 100, Window: time.Minute, Remaining: 20, Reset: 30 * time.Second}
	hour := headers.Policy{Name: "hour", Quota: 1000, Window: time.Hour, Remaining: 900, Reset: 2 * time.Second}
	assert.Equal(t, map[string]string{
		"RateLimit-Policy":    `"burst";q=100;w=60, "hour";q=1000;w=3600`,
		"RateLimit":           `"burst";r=20;t=30, "hour";r=900;t=2`,
		"RateLimit-Limit":     "100, 100;w=60, 1000;w=3600",
		"RateLimit-Remaining": "20",
		"RateLimit-Reset":     "30",
	}, byName(headers.For([]headers.Policy{hour, burst}, true)))

	hour.Denied, hour.Remaining, hour.Reset = true, 0, 12*time.Second
	h := byName(headers.For([]headers.Policy{burst, hour}, false))
	assert.Equal(t, `"hour";r=0;t=12, "burst";r=20;t=30`, h["RateLimit"])
	assert.Equal(t, "12", h["Retry-After"])

	h = byName(headers.For([]headers.Policy{hour}, true))
	assert.Equal(t, []string{"1000", "0", "12"}, []string{h["RateLimit-Limit"], h["RateLimit-Remaining"], h["RateLimit-Reset"]})

	burst.Denied, burst.Reset = true, 0
	h = byName(headers.For([]headers.Policy{hour, burst}, false))
	assert.Equal(t, `"burst";r=20, "hour";r=0;t=12`, h["RateLimit"])
	assert.NotContains(t, h, "Retry-After", "no wait helps")
}

func TestOf(t *testing.T) {
	free, perMinute := &quota.Policy{ID: "free"}, &quota.Numbers{RefillPerMinute: 100}
	login := &quota.Policy{ID: "login", Algorithm: quota.SlidingLog}
	slots := &quota.Policy{ID: "export", Algorithm: quota.Concurrency}
	minute := quota.Limit{Policy: free, Numbers: perMinute, Capacity: 20, Refill: 100.0 / 60}
	log := quota.Limit{Policy: login, Capacity: 10, Window: time.Minute}
	for _, c := range []struct {
		name         string
		l            quota.Limit
		remaining    int64
		limit, state string
	}{
		{"full: 20 last 12 s at 100 a minute", minute, 20, `"free";q=100;w=60`, `"free";r=20;t=12`},
		{"empty: the next comes in 0.6 s", minute, 0, `"free";q=100;w=60`, `"free";r=0;t=1`},
		{"an empty log may take its whole window", log, 0, `"login";q=10;w=60`, `"login";r=0;t=60`},
		{"log", log, 5, `"login";q=10;w=60`, `"login";r=5;t=30`},
		{"slots", quota.Limit{Policy: slots, Capacity: 5, Window: time.Minute}, 5, `"export";q=5;qu="concurrent-requests"`, `"export";r=5;t=0`},
		{"less than one a minute", quota.Limit{Policy: free, Numbers: perMinute, Capacity: 1, Refill: 1.0 / 120}, 1, `"free";q=30;w=3600`, `"free";r=1;t=120`},
		{"one in ten days", quota.Limit{Policy: free, Numbers: perMinute, Capacity: 1, Refill: 1.0 / 864000}, 1, `"free";q=1;w=864000`, `"free";r=1;t=864000`},
		{"admits nothing", quota.Limit{Policy: free}, 0, `"free";q=0`, `"free";r=0;t=0`},
	} {
		h := byName(headers.For([]headers.Policy{headers.Of(&c.l, c.remaining, false, 0)}, false))
		assert.Equal(t, []string{c.limit, c.state}, []string{h["RateLimit-Policy"], h["RateLimit"]}, c.name)
	}
}

// Whatever is put in, a parser of structured fields reads the same numbers, and
// nobody is told to come back too early.
func TestEveryHeaderParses(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		wait := time.Duration(rapid.Int64Range(1, math.MaxInt64).Draw(t, "wait"))
		p := headers.Policy{
			Name: rapid.StringMatching(`[ -~]{1,300}`).Draw(t, "name"), Quota: rapid.Int64().Draw(t, "quota"),
			Window: time.Duration(rapid.Int64().Draw(t, "window")), Denied: true, Reset: wait,
		}
		h := byName(headers.For([]headers.Policy{p, {Name: "other"}}, true))
		for _, name := range []string{"RateLimit-Policy", "RateLimit"} {
			list, err := httpsfv.UnmarshalList([]string{h[name]})
			require.NoError(t, err, h[name])
			item, _ := list[0].(httpsfv.Item)
			require.Equal(t, p.Name, item.Value)
			again, err := httpsfv.Marshal(list)
			require.NoError(t, err)
			require.Equal(t, h[name], again)
		}
		after, err := strconv.ParseInt(h["Retry-After"], 10, 64)
		require.NoError(t, err)
		early := wait - time.Duration(after-1)*time.Second
		require.True(t, early > 0 && early <= time.Second, "wait %v, Retry-After %d", wait, after)
	})
}

func BenchmarkFor(b *testing.B) {
	l := quota.Limit{Policy: &quota.Policy{ID: "free"}, Numbers: &quota.Numbers{RefillPerMinute: 100}, Capacity: 20, Refill: 100.0 / 60}
	b.ReportAllocs()
	for b.Loop() {
		headers.For([]headers.Policy{headers.Of(&l, 7, false, 0)}, false)
	}
}

func TestQuotaHeaders(t *testing.T) {
	const day = 24 * time.Hour
	for want, p := range map[string]headers.Policy{
		`"q";q=100;w=86400 | "q";r=40;t=3600 | 100 | 40 | 3600`:      headers.OfQuota("q", 100, 40, day, time.Hour, false),
		`"q";q=100;w=86400 | "q";r=0;t=3600 | 100 | 0 | 3600 | 3600`: headers.OfQuota("q", 100, -5, day, time.Hour, true),
		`"q";q=100 | "q";r=40 | 100 | 40`:                            headers.OfQuota("q", 100, 40, 0, 0, false),
		`"q";q=100 | "q";r=0 | 100 | 0`:                              headers.OfQuota("q", 100, 0, 0, 0, true),
	} {
		var values []string
		for _, h := range headers.For([]headers.Policy{p}, true) {
			values = append(values, h.GetValue())
		}
		assert.Equal(t, want, strings.Join(values, " | "))
	}
}

func TestProblemNamesTheCause(t *testing.T) {
	for _, c := range []struct {
		decision *weirv1.Decision
		want     string
	}{
		{&weirv1.Decision{Period: "month:2026-12"}, `"code":"QUOTA_EXCEEDED","period":"month:2026-12"}`},
		{&weirv1.Decision{Period: "month:2026-12", Source: "failure-mode"}, `"code":"RATE_LIMITED"}`},
		{&weirv1.Decision{Period: "month:2026-12", MissingKey: "tenant"}, `"code":"MISSING_KEY","attribute":"tenant"}`},
	} {
		res := &weirv1.CheckResponse{Decisions: []*weirv1.Decision{{Shadow: true}, c.decision}}
		assert.Contains(t, string(headers.Limited(res).JSON()), c.want)
	}
}
