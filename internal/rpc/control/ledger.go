package control

import (
	"context"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/usage"
)

// Ledger implements LedgerService.
type Ledger struct{ Ledger *usage.Ledger }

// ReportUsage merges a node's records.
func (l Ledger) ReportUsage(ctx context.Context, r *weirv1.ReportUsageRequest) (*weirv1.ReportUsageResponse, error) {
	batch := make([]quota.Usage, len(r.GetUsages()))
	for i, m := range r.GetUsages() {
		batch[i] = wire.FromUsage(m)
	}
	records, err := l.Ledger.ReportUsage(ctx, batch)
	response := &weirv1.ReportUsageResponse{}
	for _, record := range records {
		response.Records = append(response.Records, wire.ToRecord(record))
	}
	return response, err
}
