package quota_test

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/quota"
)

func calendar(period, zone string, resetDay int) *quota.Limit {
	return &quota.Limit{Policy: &quota.Policy{Period: period}, Numbers: &quota.Numbers{TimeZone: zone, ResetDay: resetDay}}
}

func TestPeriodAt(t *testing.T) {
	for _, c := range []struct {
		name, zone   string
		resetDay     int
		label, start string // start is in UTC
		hours        float64
	}{
		{"clocks go forward", "Europe/Berlin", 0, "day:2026-03-29", "2026-03-28 23:00", 23},
		{"clocks go back", "Europe/Berlin", 0, "day:2026-10-25", "2026-10-24 22:00", 25},
		{"first 02:00", "Europe/Berlin", 0, "hour:2026-10-25T00:00Z", "2026-10-25 00:00", 1},
		{"second 02:00", "Europe/Berlin", 0, "hour:2026-10-25T01:00Z", "2026-10-25 01:00", 1},
		{"no midnight", "America/Santiago", 0, "day:2024-09-08", "2024-09-08 04:00", 23},
		{"two midnights", "America/Havana", 0, "day:2024-11-03", "2024-11-03 04:00", 25},
		{"before a skipped day", "Pacific/Apia", 0, "day:2011-12-29", "2011-12-29 10:00", 24},
		{"half-hour zone", "Asia/Kolkata", 0, "hour:2026-12-25T09:30Z", "2026-12-25 09:30", 1},
		{"quarter-hour zone", "Asia/Kathmandu", 0, "month:2027-01", "2026-12-31 18:15", 31 * 24},
		{"half-hour shift", "Australia/Lord_Howe", 0, "hour:2024-10-05T15:30Z", "2024-10-05 15:30", .5},
		{"day 31 until February", "", 31, "month:2027-01", "2027-01-31 00:00", 28 * 24},
		{"day 31 in February", "", 31, "month:2027-02", "2027-02-28 00:00", 31 * 24},
		{"day 30 in a leap February", "", 30, "month:2028-02", "2028-02-29 00:00", 30 * 24},
		{"billing month across years", "America/New_York", 15, "month:2026-12", "2026-12-15 05:00", 31 * 24},
		{"leap year", "UTC", 0, "year:2028", "2028-01-01 00:00", 366 * 24},
		{"week across years", "", 0, "week:2026-W01", "2025-12-29 00:00", 7 * 24},
	} {
		start, err := time.Parse("2006-01-02 15:04", c.start)
		require.NoError(t, err)
		want := quota.Period{Label: c.label, Start: start, End: start.Add(time.Duration(c.hours * float64(time.Hour))), Zone: strings.TrimPrefix(c.zone, "UTC")}
		period, _, _ := strings.Cut(c.label, ":")
		l := calendar(period, c.zone, c.resetDay)
		assert.Equal(t, want, l.PeriodAt(want.End.Add(-1)), c.name)
		assert.Equal(t, want.End, l.PeriodAt(want.End).Start, c.name)
		assert.Equal(t, want, l.PeriodAt(start), c.name)
	}
	assert.True(t, calendar(quota.PeriodLifetime, "", 0).PeriodAt(time.Now()).Lifetime())
}

func TestPeriodsTileTime(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, zone := range []string{"America/Havana", "America/Santiago", "Australia/Lord_Howe", "Pacific/Chatham"} {
		for period, count := range map[string]int{"hour": 9000, "day": 800, "week": 120, "month": 60, "year": 30} {
			l := calendar(period, zone, 28+random.IntN(4))
			p := l.PeriodAt(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC))
			for range count {
				next := l.PeriodAt(p.End) // also replaces p in the cache
				inside := p.Start.Add(time.Duration(random.Int64N(int64(p.End.Sub(p.Start)))))
				if again := l.PeriodAt(inside); !next.Start.Equal(p.End) || next.Label <= p.Label || again != p {
					t.Fatalf("%s: %v is followed by %v, and %v lies in %v", zone, p, next, inside, again)
				}
				p = next
			}
		}
	}
}

func TestQuotasShareAMeterButNotOverrides(t *testing.T) {
	x := index(t, `
- &free { id: free, algorithm: quota, key: [tenant, email, apiKey], secret: email, meter: calls, limit: 10/month, timeZone: Asia/Tokyo, onStoreFailure: open }
- { <<: *free, id: pro, limit: 20/month }`)
	free := x.Set().Policy("free")
	request := map[string]string{"tenant": "acme", "email": "a", "apiKey": "b"}
	require.Equal(t, []string{"acme", "sha256:ca978112ca1bbdca", "sha256:3e23e8160039594a"}, free.Customer(request))

	for _, c := range []struct {
		numbers  quota.Numbers
		capacity float64
		start    string
	}{
		{quota.Numbers{ResetDay: 15}, 10, "2026-12-14T15:00:00Z"},
		{quota.Numbers{Limit: new(int64(99)), TimeZone: "UTC"}, 99, "2026-12-01T00:00:00Z"},
		{quota.Numbers{Unlimited: true}, 0, "2026-11-30T15:00:00Z"},
	} {
		_, err := free.With(c.numbers)
		require.NoError(t, err)
		x.Override([]quota.Override{{Policy: "free", Key: []string{"acme", "a", "b"}, Numbers: &c.numbers}})
		limits := x.Resolve(request)
		require.Len(t, limits, 2)
		require.Regexp(t, `^rl:\{\w{16}\}:calls#\w{16}#quota$`, limits[0].Key)
		require.Equal(t, limits[0].Key, limits[1].Key)
		require.Equal(t, []float64{c.capacity, 20}, []float64{limits[0].Capacity, limits[1].Capacity})
		require.Equal(t, c.start, limits[0].PeriodAt(time.Date(2026, 12, 25, 0, 0, 0, 0, time.UTC)).Start.Format(time.RFC3339))
	}
	for field, n := range map[string]quota.Numbers{"limit": {}, "resetDay": {ResetDay: 40}, "timeZone": {TimeZone: "Mars"}, "window": {Window: 1}} {
		_, err := free.With(n)
		require.ErrorContains(t, err, field+": ")
	}

	daily := *free
	daily.ID, daily.Period = "daily", quota.PeriodDay
	require.ErrorContains(t, quota.ValidateMeters([]quota.Policy{*free, daily}), "daily.period: is day, but free on the same meter calls has month")
}

func BenchmarkPeriodAt(b *testing.B) {
	l, now := calendar(quota.PeriodMonth, "Europe/Berlin", 15), time.Now()
	b.ReportAllocs()
	for b.Loop() {
		l.PeriodAt(now)
	}
}
