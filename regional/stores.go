package regional

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/model/optional"
	"github.com/weirhq/weir/quota"
)

// Store holds the region's parts of all limits. It must time out by itself, because
// checks wait for it even after their callers have left.
type Store interface {
	// Take takes, for each group of entries, every entry's cost or nothing. A group shares
	// one hash slot. A group that failed has nil results, and the error says why.
	Take(ctx context.Context, groups ...[]quota.Entry) ([][]quota.Result, error)
	// Lend moves tokens out of a bucket or into it, and returns how many moved and are left.
	Lend(ctx context.Context, l quota.Loan) (moved, left float64, err error)
	// Give removes a member from a set. Without a member it deletes the key, which fills its limit.
	Give(ctx context.Context, key, member string) error
}

// TrackingStore is a Store that keeps a quota.Estimate with its buckets. With other
// stores, a node learns the other regions' balances only when it borrows.
type TrackingStore interface {
	// LendTracked is Lend that also applies a tally to the estimate.
	LendTracked(ctx context.Context, l quota.Loan, tracking quota.Tracking, tally quota.Tally) (quota.Balance, error)
}

// LogStore is a Store that can refund entries of sliding logs.
type LogStore interface {
	// FreeNewest removes the newest entry and reports whether there was one.
	FreeNewest(ctx context.Context, key string, window time.Duration) (bool, error)
}

// RecordStore is a Store that keeps the usage records of quotas, and whose Take
// understands quota.Entry.Quota. With other stores, quota policies are skipped.
type RecordStore interface {
	UpdateRecord(ctx context.Context, u quota.Update) (quota.Copy, error)
	// ScanRecords visits every record. It may call visit concurrently.
	ScanRecords(ctx context.Context, visit func(quota.Copy)) error
}

// CorrectionStore is a RecordStore that applies a correction and its marker in one step. With other
// stores, a Settle or Refund that times out cannot be retried, and only a receipt leads to an overflow quota.
type CorrectionStore interface {
	CorrectRecord(ctx context.Context, c quota.Correction) (quota.Corrected, error)
}

// Ledger is the durable copy of all usage records. A check waits for it only
// when the regions' copies may be incomplete, or its own store is down.
type Ledger interface {
	// ReportUsage merges records into the ledger and returns its own, in the same order.
	ReportUsage(ctx context.Context, usage []quota.Usage) ([]quota.Record, error)
}

// The limiter looks for the interfaces of package optional, so the released ones must imply them.
var (
	_ optional.TrackingStore   = TrackingStore(nil)
	_ optional.LogStore        = LogStore(nil)
	_ optional.CorrectionStore = CorrectionStore(nil)
	_ optional.RecordStore     = interface {
		Store
		RecordStore
	}(nil)
)
