package handlers

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirhq/weir/coordinator/internal/usage"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/gen/internalv1"
	"github.com/weirhq/weir/internal/model/breakdown"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

// ReportBreakdowns implements BreakdownReportService.
func (l Ledger) ReportBreakdowns(ctx context.Context, r *internalv1.ReportBreakdownsRequest) (*internalv1.ReportBreakdownsResponse, error) {
	return &internalv1.ReportBreakdownsResponse{}, l.Ledger.ReportBreakdowns(ctx, wire.BreakdownSheets(r))
}

// addBreakdowns completes the message of each entry.
func (u Usage) addBreakdowns(ctx context.Context, messages []*weirv1.UsageEntry, entries []usage.Entry, split breakdown.Split) error {
	var stored []string
	err := u.Ledger.BreakDown(ctx, entries, func(i int, p breakdown.Period) error {
		if split.By != "" {
			stored = append(stored, p.Attributes()...)
		}

		rows := p.Rows(split)
		m := messages[i]
		m.BreakdownAttributes = breakdown.AttributesOf(rows)
		for _, row := range rows {
			m.Breakdown = append(m.Breakdown, &weirv1.BreakdownRow{Day: row.Day, Kind: string(row.Kind), Values: row.Attributes(), Used: row.Used})
		}
		return nil
	})
	if err != nil || len(stored) == 0 || slices.Contains(stored, split.By) {
		return err
	}

	slices.Sort(stored)
	return fmt.Errorf("%w: breakdownBy: this usage is not split by %.100q; use one of %s", quota.ErrInvalid, split.By, strings.Join(slices.Compact(stored), ", "))
}
