package optional

import (
	"context"
	"time"

	"github.com/weirhq/weir/quota"
)

// These repeat the released interfaces of a regional.Store for packages that cannot import them.

// TrackingStore is regional.TrackingStore.
type TrackingStore interface {
	LendTracked(ctx context.Context, l quota.Loan, tracking quota.Tracking, tally quota.Tally) (quota.Balance, error)
}

// LogStore is regional.LogStore.
type LogStore interface {
	FreeNewest(ctx context.Context, key string, window time.Duration) (bool, error)
}

// RecordStore is regional.RecordStore, with the Take that every store has.
type RecordStore interface {
	Take(ctx context.Context, groups ...[]quota.Entry) ([][]quota.Result, error)
	UpdateRecord(ctx context.Context, u quota.Update) (quota.Copy, error)
	ScanRecords(ctx context.Context, visit func(quota.Copy)) error
}

// CorrectionStore is regional.CorrectionStore.
type CorrectionStore interface {
	CorrectRecord(ctx context.Context, c quota.Correction) (quota.Corrected, error)
}
