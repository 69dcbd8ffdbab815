package regional

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/records/copies"
	"github.com/weirhq/weir/regional/internal/records/decide"
)

// The adapters present the exported Config to the internal packages, which cannot import its
// types. They read it on each call.
type (
	viewAdapter   struct{ l *Limiter }
	recordAdapter struct{ l *Limiter }
)

func (a viewAdapter) Regions() []string              { return a.l.Peers.Regions() }
func (a viewAdapter) Nodes() []string                { return a.l.Peers.Nodes() }
func (a viewAdapter) Policy(id string) *quota.Policy { return a.l.policy(id) }

func (a recordAdapter) SyncQuotas(ctx context.Context, region string, usage []quota.Usage) []report.Result[quota.Record] {
	peers := a.l.peers.get()
	if peers.bulk != nil && len(usage) > 1 { // a single record shares a request with other calls
		return peers.bulk.SyncQuotas(ctx, region, usage)
	}
	results := make([]report.Result[quota.Record], len(usage))
	background.Parallel(usage, func(i int, u quota.Usage) { results[i].Value, results[i].Err = peers.SyncQuota(ctx, region, u) })
	return results
}

func (a recordAdapter) DecideQuota(ctx context.Context, region string, r decide.Request) (decide.Decision, error) {
	d, err := a.l.peers.get().DecideQuota(ctx, region, QuotaRequest(r))
	return decide.Decision(d), err
}

func (a recordAdapter) CorrectQuota(ctx context.Context, region string, c quota.Correction) (quota.Corrected, error) {
	result, err := a.l.peers.get().CorrectQuota(ctx, region, c)
	if !errors.Is(err, errors.ErrUnsupported) {
		a.l.metrics.Asked(region, err)
	}
	return result, err
}

func (a recordAdapter) AllSupportLives() bool {
	return a.l.peers.get().AllSupportLives()
}

func (a recordAdapter) MayExpireUnused() bool            { return a.l.peers.get().MayExpireUnused() }
func (a recordAdapter) Holders() []string                { return a.l.peers.get().Holders() }
func (a recordAdapter) Holder(node string) outage.Holder { return a.l.peers.get().Holder(node) }
func (a recordAdapter) KeepWholeSlots() bool             { return a.l.peers.get().neighbours.KeepWholeSlots() }

func (a recordAdapter) Charge(ctx context.Context, node string, charges []outage.Charge) error {
	return a.l.peers.get().neighbours.Charge(ctx, node, charges)
}

func (a recordAdapter) PlaceMarker(ctx context.Context, region string, marker quota.Entry) {
	_, _ = a.l.stores.takeIn(ctx, region, marker)
}

// backlogLedger is a Ledger that keeps the coordinators informed of the node's backlog.
type backlogLedger interface {
	TellBacklog(backlog func() report.Backlog)
	// Leave is that of copies.Safeguards.
	Leave(ctx context.Context, usage []quota.Usage) bool
}

func (a recordAdapter) Leave(ctx context.Context, usage []quota.Usage) bool {
	ledger, ok := a.l.Ledger.(backlogLedger)
	return ok && ledger.Leave(ctx, usage)
}

func (a recordAdapter) KeepHeld(ctx context.Context, held iter.Seq[[]quota.Usage]) {
	if ledger, ok := a.l.Ledger.(copies.HeldUsage); ok {
		ledger.KeepHeld(ctx, held)
	}
}

func (a recordAdapter) NoteHeld() {
	if ledger, ok := a.l.Ledger.(copies.HeldUsage); ok {
		ledger.NoteHeld()
	}
}

func (a recordAdapter) NoteLeased() {
	if ledger, ok := a.l.Ledger.(copies.HeldUsage); ok {
		ledger.NoteLeased()
	}
}

func (a recordAdapter) NoteLoss(cause report.Cause, since time.Time) {
	if ledger, ok := a.l.Ledger.(copies.HeldUsage); ok {
		ledger.NoteLoss(cause, since)
	}
}

// correctionLedger is a Ledger that saves the corrections which the node holds.
type correctionLedger interface {
	KeepCorrections(held func() []*report.Correction) (saved []*report.Correction)
}

func (a recordAdapter) HasLastingVolume() bool {
	ledger, ok := a.l.Ledger.(copies.HeldCorrections)
	return ok && ledger.HasLastingVolume()
}

func (a recordAdapter) SaveCorrections() {
	if ledger, ok := a.l.Ledger.(copies.HeldCorrections); ok {
		ledger.SaveCorrections()
	}
}

func (a recordAdapter) TakeOver(ctx context.Context, add func()) error {
	if ledger, ok := a.l.Ledger.(copies.HeldCorrections); ok {
		return ledger.TakeOver(ctx, add)
	}
	add()
	return nil
}

// scanAdviser is a Ledger that hears from the coordinators whether the region needs a scan.
type scanAdviser interface{ ScanCanWait() bool }

func (a recordAdapter) ScanCanWait() bool {
	ledger, ok := a.l.Ledger.(scanAdviser)
	return ok && ledger.ScanCanWait()
}

func (a recordAdapter) HasLedger() bool { return a.l.Ledger != nil }

func (a recordAdapter) ReportUsage(ctx context.Context, usage []quota.Usage) ([]quota.Record, error) {
	return a.l.Ledger.ReportUsage(ctx, usage)
}
