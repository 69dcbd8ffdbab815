package adapt

import (
	"context"
	"iter"
	"time"

	"github.com/weirhq/weir/internal/model/optional"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
)

// BasicLedger is regional.Ledger.
type BasicLedger interface {
	ReportUsage(ctx context.Context, usage []quota.Usage) ([]quota.Record, error)
}

// Ledger completes the durable copy of all usage. Current returns nil if there is none.
type Ledger struct{ Current func() BasicLedger }

// HasLedger reports whether ReportUsage may be called.
func (l Ledger) HasLedger() bool { return l.Current() != nil }

// ReportUsage merges records into the ledger, and returns the ledger's own.
func (l Ledger) ReportUsage(ctx context.Context, usage []quota.Usage) ([]quota.Record, error) {
	return l.Current().ReportUsage(ctx, usage)
}

// Leave reports false if the ledger cannot take over the usage of a node that stops.
func (l Ledger) Leave(ctx context.Context, usage []quota.Usage) bool {
	ledger, ok := l.Current().(optional.BacklogLedger)
	return ok && ledger.Leave(ctx, usage)
}

// ScanCanWait reports false if the ledger gives no advice.
func (l Ledger) ScanCanWait() bool {
	ledger, ok := l.Current().(optional.ScanAdviser)
	return ok && ledger.ScanCanWait()
}

// KeepHeld returns at once if the ledger cannot save held usage.
func (l Ledger) KeepHeld(ctx context.Context, held iter.Seq[[]quota.Usage]) {
	if ledger, ok := l.Current().(optional.HeldUsage); ok {
		ledger.KeepHeld(ctx, held)
	}
}

// NoteHeld does nothing if the ledger cannot save held usage.
func (l Ledger) NoteHeld() {
	if ledger, ok := l.Current().(optional.HeldUsage); ok {
		ledger.NoteHeld()
	}
}

// NoteLeased does nothing if the ledger cannot save held usage.
func (l Ledger) NoteLeased() {
	if ledger, ok := l.Current().(optional.HeldUsage); ok {
		ledger.NoteLeased()
	}
}

// NoteLoss does nothing if the ledger records no gaps.
func (l Ledger) NoteLoss(cause report.Cause, since time.Time) {
	if ledger, ok := l.Current().(optional.HeldUsage); ok {
		ledger.NoteLoss(cause, since)
	}
}

// HasLastingVolume reports false if the ledger cannot save held corrections.
func (l Ledger) HasLastingVolume() bool {
	ledger, ok := l.Current().(optional.HeldCorrections)
	return ok && ledger.HasLastingVolume()
}

// SaveCorrections does nothing if the ledger cannot save held corrections.
func (l Ledger) SaveCorrections() {
	if ledger, ok := l.Current().(optional.HeldCorrections); ok {
		ledger.SaveCorrections()
	}
}

// TakeOver only calls add if the ledger cannot save held corrections.
func (l Ledger) TakeOver(ctx context.Context, add func()) error {
	if ledger, ok := l.Current().(optional.HeldCorrections); ok {
		return ledger.TakeOver(ctx, add)
	}
	add()
	return nil
}
