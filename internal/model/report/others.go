package report

import (
	"context"
	"sync/atomic"
)

type othersKey struct{}

// CountOthers returns a context for one report, and the number of records that the ledger merges
// for other reports in the same time. That stays 0 if the ledger does not say.
// It is no result, because regional.Ledger.ReportUsage is released.
func CountOthers(ctx context.Context) (context.Context, *atomic.Int64) {
	records := &atomic.Int64{}
	return context.WithValue(ctx, othersKey{}, records), records
}

// NoteOthers sets the number of CountOthers, if the context has one.
func NoteOthers(ctx context.Context, records int64) {
	if count, ok := ctx.Value(othersKey{}).(*atomic.Int64); ok {
		count.Store(records)
	}
}
