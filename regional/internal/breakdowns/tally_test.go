package breakdowns_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/base/memory"
	"github.com/weirhq/weir/internal/model/breakdown"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/breakdowns"
)

var noon = time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)

func newTally(reg prometheus.Registerer, budget memory.Budget) *breakdowns.Tally {
	tally := breakdowns.NewTally(reg, budget)
	tally.SetPolicies([]quota.Policy{{ID: "calls", Algorithm: quota.Quota, Breakdown: []string{"route", "model"}}})
	return tally
}

func usageOf(account, route, model string) *breakdowns.Usage {
	c := &quota.Charge{Account: quota.Account{Key: account}, Terms: quota.Terms{Plans: []quota.Plan{{Policy: "calls"}}}}
	return &breakdowns.Usage{Matched: c, Paid: c, Units: 1, At: noon, Attributes: map[string]string{"route": route, "model": model}}
}

func flush(t *testing.T, tally *breakdowns.Tally) (sheets []breakdown.Sheet) {
	t.Helper()
	_, err := tally.Flush(t.Context(), func(_ context.Context, report []*breakdown.Sheet) error {
		for _, s := range report {
			sheets = append(sheets, *s)
		}
		return nil
	})
	require.NoError(t, err)
	return sheets
}

func heapBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// word spells a number as a word, so that it is no id.
func word(n int) string {
	return strings.Map(func(digit rune) rune { return digit - '0' + 'a' }, fmt.Sprintf("%03d0%03d", n/1000, n%1000))
}

func TestInventedValuesDoNotGrowMemory(t *testing.T) {
	const requests = 30_000
	tally := newTally(nil, 0)
	long := strings.Repeat("m", 1000)

	before := heapBytes()
	for i := range requests {
		tally.Add(usageOf("acme", "GET /"+word(i), word(i)+long))
		if i >= requests/2 && i%10 == 0 {
			tally.Add(usageOf("acme", "GET /orders/42", "small"))
		}
	}
	assert.Less(t, heapBytes()-before, int64(256<<10))

	rows := breakdown.View{}.Period(flush(t, tally), requests+1500).Rows(breakdown.Split{})
	assert.Equal(t, breakdown.Row{Kind: breakdown.Values, Values: "route=GET /orders/{id}\x00model=small", Used: 1500}, rows[0])
	assert.Equal(t, breakdown.Row{Kind: breakdown.Other, Used: requests - 99}, rows[len(rows)-1], "there is no remainder")
}

func TestInventedSubjectsStayWithinTheBudgetWithoutACoordinator(t *testing.T) {
	const requests = 40_000
	const bound = 2 << 20
	reg := prometheus.NewRegistry()
	tally := newTally(reg, memory.Scarce)

	before := heapBytes()
	for i := range requests {
		tally.Add(usageOf(fmt.Sprint("rl:{0123456789abcdef}:calls#quota:", i%(requests/2)), "GET /", word(i)))
		if i%10_000 == 1000 {
			_, err := tally.Flush(t.Context(), func(context.Context, []*breakdown.Sheet) error { return quota.ErrUnavailable })
			require.Error(t, err)
		}
	}
	assert.Less(t, heapBytes()-before, int64(bound))

	overflows := map[string]int64{}
	families, err := reg.Gather()
	require.NoError(t, err)
	for _, m := range families[0].GetMetric() {
		overflows[m.GetLabel()[0].GetValue()] = int64(m.GetCounter().GetValue())
	}
	rows := breakdown.View{}.Period(flush(t, tally), requests).Rows(breakdown.Split{})
	assert.Equal(t, breakdown.Row{Kind: breakdown.Remainder, Used: overflows["remainder"]}, rows[len(rows)-1], "a failed report loses nothing")
	assert.Positive(t, overflows["other"])

	tally.Add(usageOf("later", "GET /", "small"))
	assert.Len(t, flush(t, tally), 1, "a report makes room")
}

func TestARefusedReportIsNotRepeated(t *testing.T) {
	tally := newTally(nil, 0)
	tally.Add(usageOf("acme", "GET /", ""))

	_, err := tally.Flush(t.Context(), func(context.Context, []*breakdown.Sheet) error { return quota.ErrInvalid })
	require.ErrorIs(t, err, quota.ErrInvalid)
	assert.Empty(t, flush(t, tally))
}

func TestDaysFollowThePeriod(t *testing.T) {
	for want, change := range map[string]func(*quota.Charge){
		"2027-01-04": func(*quota.Charge) {},
		"2027-01-05": func(c *quota.Charge) { c.Terms.Zone = "Pacific/Auckland" },
		"2027-01-03": func(c *quota.Charge) { c.Account.End = noon.Truncate(24 * time.Hour) },
	} {
		tally := newTally(nil, 0)
		u := usageOf("acme", "GET /", "")
		change(u.Paid)
		tally.Add(u)
		assert.Equal(t, want, flush(t, tally)[0].Day.Format(time.DateOnly))
	}
}

func TestAKnownCombinationAllocatesNothing(t *testing.T) {
	tally := newTally(nil, 0)
	u := usageOf("acme", "GET /v1/orders/ord_7", "small")
	assert.Zero(t, testing.AllocsPerRun(100, func() { tally.Add(u) }))
}

// What a breakdown adds to each check of a busy customer.
func BenchmarkAdd(b *testing.B) {
	tally := newTally(nil, 0)
	u := usageOf("rl:{0123456789abcdef}:calls#quota:month:2027-01", "GET /v1/orders/1234567/items", "small")
	for b.Loop() {
		tally.Add(u)
	}
}
