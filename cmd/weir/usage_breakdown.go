package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/breakdown"
)

const breakdownHelp = `--breakdown splits each period, or with --daily each day, by the attributes in the quota's breakdown.
The 100 largest combinations have a row, and the rest are "other". The "remainder" makes a period's
rows add up to its usage; see docs/breakdown.md.`

// breakdownRows has a column for each attribute, and one for the meter if there are several.
func breakdownRows(entries []*weirv1.UsageEntry, daily bool) [][]string {
	var attributes []string
	for _, e := range entries {
		for _, name := range e.GetBreakdownAttributes() {
			if !slices.Contains(attributes, name) {
				attributes = append(attributes, name)
			}
		}
	}

	severalMeters := slices.ContainsFunc(entries, func(e *weirv1.UsageEntry) bool { return e.GetMeter() != entries[0].GetMeter() })
	leading := func(meter, period, day, used string) (cells []string) {
		if severalMeters {
			cells = append(cells, meter)
		}
		cells = append(cells, period)
		if daily {
			cells = append(cells, day)
		}
		return append(cells, used)
	}

	header := make([]string, max(1, len(attributes)))
	for i, name := range attributes {
		header[i] = strings.ToUpper(name)
	}
	rows := [][]string{slices.Concat(leading("METER", "PERIOD", "DAY", "USED"), header)}
	for _, e := range entries {
		for _, row := range e.GetBreakdown() {
			cells := leading(e.GetMeter(), e.GetPeriod(), cmp.Or(row.GetDay(), "-"), strconv.FormatInt(row.GetUsed(), 10))
			rows = append(rows, slices.Concat(cells, valueCells(row, attributes)))
		}
	}
	return rows
}

func valueCells(row *weirv1.BreakdownRow, attributes []string) []string {
	cells := make([]string, max(1, len(attributes)))
	if breakdown.Kind(row.GetKind()) != breakdown.Values {
		cells[0] = "(" + row.GetKind() + ")"
		return cells
	}

	for i, name := range attributes {
		cells[i] = cmp.Or(row.GetValues()[name], "-")
	}
	return cells
}

// noteMissingBreakdown explains a table that has only remainders.
func (c *call) noteMissingBreakdown(entries []*weirv1.UsageEntry) {
	isSplit := func(e *weirv1.UsageEntry) bool { return len(e.GetBreakdownAttributes()) > 0 }
	if len(entries) > 0 && !slices.ContainsFunc(entries, isSplit) {
		fmt.Fprintln(c.err, "note: no breakdown of this usage is stored. It starts within a minute of a check whose quota has one, such as breakdown: [route, apiKey]")
	}
}

// checkSums refuses the combinations with which a coordinator of 0.13.0 answers a request for sums.
func checkSums(page *weirv1.GetUsageResponse, by string) error {
	for _, e := range page.GetEntries() {
		if names := e.GetBreakdownAttributes(); by != "" && len(names) > 0 && !slices.Equal(names, []string{by}) {
			return errors.New("--by: the coordinator is too old for it; upgrade the coordinator, or use --breakdown")
		}
	}
	return nil
}
