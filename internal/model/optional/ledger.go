package optional

import (
	"context"
	"iter"
	"time"

	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
)

// These are the optional interfaces of a regional.Ledger.

// BacklogLedger tells the coordinators how far the node is behind with its usage reports.
type BacklogLedger interface {
	// TellBacklog sets the function that measures this.
	TellBacklog(backlog func() report.Backlog)
	// Leave takes the unreported usage of a node that stops, and reports whether it is now safe.
	Leave(ctx context.Context, usage []quota.Usage) bool
}

// CorrectionLedger saves the corrections that the node holds while a store is down.
type CorrectionLedger interface {
	// KeepCorrections sets the function that lists them, and returns those that the node's
	// previous process saved.
	KeepCorrections(held func() []*report.Correction) (saved []*report.Correction)
}

// ScanAdviser hears from the coordinators whether the region's store may have unreported usage.
type ScanAdviser interface {
	// ScanCanWait reports whether the search for such usage can be put off.
	ScanCanWait() bool
}

// HeldUsage protects the usage that the store lacks.
type HeldUsage interface {
	// KeepHeld saves batches of held usage until ctx ends.
	KeepHeld(ctx context.Context, held iter.Seq[[]quota.Usage])
	// NoteHeld tells KeepHeld of a change. It does not block.
	NoteHeld()
	// NoteLeased is NoteHeld for the usage in a lease, which is no sign that the store fails.
	NoteLeased()
	// NoteLoss says that usage since a time may be missing from every copy.
	NoteLoss(cause report.Cause, since time.Time)
}

// HeldCorrections protects the corrections that the store lacks.
type HeldCorrections interface {
	// HasLastingVolume reports whether the node's next process will find them.
	HasLastingVolume() bool
	// SaveCorrections does not wait for the next regular save.
	SaveCorrections()
	// TakeOver reports the node's backlog at once. If that succeeds, it calls add and saves the corrections.
	TakeOver(ctx context.Context, add func()) error
}
