package regional

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/model/extra"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/memstore"
)

// Memory is a Store in this process. It answers as the scripts of package lua
// do, and forgets full buckets and members that ended. Safe for concurrent use.
type Memory struct{ store *memstore.Store }

// NewMemory returns an empty store, in which every limit is full.
func NewMemory() *Memory { return &Memory{memstore.New()} }

// SimulatedMemory is a Memory for tests, whose clock only Advance moves. The checks of
// a limiter on it select their quota periods by that clock, and are neither logged nor counted
// in metrics. Leases, corrections and the expiry of overrides keep to real time.
type SimulatedMemory struct{ Memory }

// NewSimulatedMemory returns an empty store whose clock stands at start.
func NewSimulatedMemory(start time.Time) *SimulatedMemory {
	return &SimulatedMemory{Memory{memstore.NewStopped(start)}}
}

// Advance moves the clock forward.
func (m *SimulatedMemory) Advance(d time.Duration) { m.store.Advance(d) }

// now returns the time of a check.
func (l *Limiter) now() time.Time {
	if l.simulated != nil {
		return l.simulated.store.Now()
	}
	return time.Now()
}

// Take implements Store.
func (m *Memory) Take(ctx context.Context, groups ...[]quota.Entry) ([][]quota.Result, error) {
	return m.store.Take(ctx, groups...)
}

// Lend implements Store.
func (m *Memory) Lend(ctx context.Context, l quota.Loan) (moved, left float64, err error) {
	return m.store.Lend(ctx, l)
}

// Give implements Store.
func (m *Memory) Give(ctx context.Context, key, member string) error {
	return m.store.Give(ctx, key, member)
}

// LendTracked implements Store.
func (m *Memory) LendTracked(ctx context.Context, l quota.Loan, tracking quota.Tracking, tally quota.Tally) (quota.Balance, error) {
	return m.store.LendTracked(ctx, l, tracking, tally)
}

// FreeNewest implements Store.
func (m *Memory) FreeNewest(ctx context.Context, key string, window time.Duration) (bool, error) {
	return m.store.FreeNewest(ctx, key, window)
}

// UpdateRecord implements Store.
func (m *Memory) UpdateRecord(ctx context.Context, update quota.Update) (quota.Copy, error) {
	return m.store.UpdateRecord(ctx, update)
}

// CorrectRecord implements Store.
func (m *Memory) CorrectRecord(ctx context.Context, c quota.Correction) (quota.Corrected, error) {
	return m.store.CorrectRecord(ctx, c)
}

// ScanRecords implements Store.
func (m *Memory) ScanRecords(ctx context.Context, _ report.Timing, visit func(quota.Copy)) error {
	return m.store.ScanRecords(ctx, visit)
}

// Extras implements Store.
func (*Memory) Extras() extra.Store { return extra.Store{} }
