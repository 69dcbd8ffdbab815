package wire

import (
	"time"

	"github.com/weirhq/weir/internal/gen/internalv1"
	"github.com/weirhq/weir/internal/model/breakdown"
	"github.com/weirhq/weir/internal/model/subject"
)

// BreakdownReport converts a node's sheets.
func BreakdownReport(sheets []*breakdown.Sheet) *internalv1.ReportBreakdownsRequest {
	report := &internalv1.ReportBreakdownsRequest{}
	for _, s := range sheets {
		m := &internalv1.BreakdownSheet{Account: s.Account, Day: s.Day.Format(time.DateOnly), Other: s.Other}
		for _, sum := range s.Sums {
			m.Sums = append(m.Sums, &internalv1.BreakdownSum{Values: sum.Values.Pairs(), Units: sum.Units})
		}
		report.Sheets = append(report.Sheets, m)
	}
	return report
}

// BreakdownSheets reverses BreakdownReport. A day that cannot be read is zero.
func BreakdownSheets(report *internalv1.ReportBreakdownsRequest) (sheets []*breakdown.Sheet) {
	for _, m := range report.GetSheets() {
		s := &breakdown.Sheet{Account: m.GetAccount(), Other: m.GetOther()}
		s.Day, _ = time.Parse(time.DateOnly, m.GetDay())
		for _, sum := range m.GetSums() {
			s.Sums = append(s.Sums, breakdown.Sum{Values: subject.Join(sum.GetValues()), Units: sum.GetUnits()})
		}
		sheets = append(sheets, s)
	}
	return sheets
}
