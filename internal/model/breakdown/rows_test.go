package breakdown_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/breakdown"
	"github.com/weirhq/weir/internal/model/subject"
)

func sum(model string, units int64) breakdown.Sum {
	return breakdown.Sum{Values: subject.Subject("model=" + model), Units: units}
}

func TestTheHundredLargestHaveRows(t *testing.T) {
	var report, sheet breakdown.Sheet
	for i := range int64(300) {
		report.Sums = append(report.Sums, sum(strconv.FormatInt(i+1, 10), i+1))
	}
	sheet.Add(&report)
	assert.Len(t, sheet.Sums, breakdown.Tracked)

	rows := breakdown.View{}.Period([]breakdown.Sheet{sheet}, 300*301/2-5).Rows(breakdown.Split{})
	require.Len(t, rows, 102)
	assert.Equal(t, breakdown.Row{Kind: breakdown.Values, Values: "model=300", Used: 300}, rows[0])
	assert.Equal(t, []breakdown.Row{
		{Kind: breakdown.Values, Values: "model=201", Used: 201}, {Kind: breakdown.Other, Used: 200 * 201 / 2}, {Kind: breakdown.Remainder, Used: -5},
	}, rows[99:])
}

func TestASteadyCombinationDisplacesEarlierOnes(t *testing.T) {
	var sheet breakdown.Sheet
	for i := range breakdown.Tracked {
		sheet.Add(&breakdown.Sheet{Sums: []breakdown.Sum{sum(fmt.Sprint("early", i), 50)}})
	}
	for i := range 1000 {
		sheet.Add(&breakdown.Sheet{Sums: []breakdown.Sum{sum("steady", 10), sum(fmt.Sprint("invented", i), 1)}})
	}

	first := breakdown.View{}.Period([]breakdown.Sheet{sheet}, 21_000).Rows(breakdown.Split{})[0]
	assert.EqualValues(t, "model=steady", first.Values)
	assert.InDelta(t, 10_000, first.Used, 21_000/breakdown.Shown)
}

func TestDaysAddUpAndHideWhatHasBecomeSecret(t *testing.T) {
	digest := keyhash.Digest("anna")
	monday := time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC)
	sheets := []breakdown.Sheet{
		{Day: monday, Sums: []breakdown.Sum{sum("anna", 7), sum("refunded", 0)}, Other: 2},
		{Day: monday.AddDate(0, 0, 1), Sums: []breakdown.Sum{sum(digest, -3)}},
	}
	hidden := sum(digest, 0).Values
	view := breakdown.View{Secrets: subject.Secrets{"model": true}}

	assert.Equal(t, []breakdown.Row{{Kind: breakdown.Values, Values: hidden, Used: 4}, {Kind: breakdown.Other, Used: 2}}, view.Period(sheets, 6).Rows(breakdown.Split{}))

	assert.Equal(t, []breakdown.Row{
		{Day: "2027-01-04", Kind: breakdown.Values, Values: hidden, Used: 7},
		{Day: "2027-01-04", Kind: breakdown.Other, Used: 2},
		{Day: "2027-01-05", Kind: breakdown.Values, Values: hidden, Used: -3},
		{Kind: breakdown.Remainder, Used: 100},
	}, view.Period(sheets, 106).Rows(breakdown.Split{Daily: true}))
}
