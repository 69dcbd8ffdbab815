package regional

import (
	"context"
	"errors"

	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/records"
	"github.com/weirhq/weir/regional/internal/tokens"
)

// The adapters present the exported Config to the internal packages, which cannot import its
// types. They read it on each call, and stand in for optional interfaces that it lacks.
type (
	viewAdapter   struct{ l *Limiter }
	tokenAdapter  struct{ l *Limiter }
	recordAdapter struct{ l *Limiter }
)

func (a viewAdapter) Regions() []string              { return a.l.Peers.Regions() }
func (a viewAdapter) Nodes() []string                { return a.l.Peers.Nodes() }
func (a viewAdapter) Policy(id string) *quota.Policy { return a.l.policy(id) }

func (a tokenAdapter) Lend(ctx context.Context, loan quota.Loan) (moved, left float64, err error) {
	return a.l.Store.Lend(ctx, loan)
}

func (a tokenAdapter) Tracks() bool {
	_, ok := a.l.Store.(TrackingStore)
	return ok
}

func (a tokenAdapter) LendTracked(ctx context.Context, loan quota.Loan, tracking quota.Tracking, tally quota.Tally) (quota.Balance, error) {
	store, _ := a.l.Store.(TrackingStore)
	return store.LendTracked(ctx, loan, tracking, tally)
}

func (a tokenAdapter) Transfer(ctx context.Context, region string, t tokens.Transfer) (tokens.Level, error) {
	if peers, ok := a.l.Peers.(homePeers); ok && t.From != "" {
		level, reply, err := peers.Visit(ctx, region, exportTransfer(t), t.Message)
		a.l.metrics.Asked(region, err)
		return tokens.Level{Balance: level.Balance, Reply: reply, Share: level.Share}, err
	}
	level, err := a.l.transferIn(ctx, region, exportTransfer(t))
	a.l.metrics.Asked(region, err)
	return tokens.Level{Balance: level.Balance, Share: level.Share}, err
}

func (a tokenAdapter) KeepHomes() bool {
	peers, ok := a.l.Peers.(homePeers)
	return ok && peers.KeepHomes()
}

func (a tokenAdapter) Borrow(ctx context.Context, node string, loan quota.Loan) (tokens.Borrowed, error) {
	b, err := a.l.Peers.Borrow(ctx, node, loan)
	return tokens.Borrowed(b), err
}

func (a tokenAdapter) TransferLocal(ctx context.Context, node string, t tokens.Transfer) (tokens.Level, error) {
	peers, ok := a.l.Peers.(NeighbourPeers)
	if !ok {
		return tokens.Level{}, nil
	}
	level, err := peers.TransferLocal(ctx, node, exportTransfer(t))
	return tokens.Level{Balance: level.Balance, Share: level.Share}, err
}

func (a tokenAdapter) Forget(ctx context.Context, node string, n tokens.Notice) error {
	if peers, ok := a.l.Peers.(NeighbourPeers); ok {
		return peers.Forget(ctx, node, Notice(n))
	}
	return nil
}

func (a recordAdapter) SyncQuota(ctx context.Context, region string, u quota.Usage) (quota.Record, error) {
	return a.l.regionPeers().SyncQuota(ctx, region, u)
}

// bulkPeers is Peers that send many records in one message.
type bulkPeers interface {
	SyncQuotas(ctx context.Context, region string, usage []quota.Usage) []report.Result[quota.Record]
}

func (a recordAdapter) SyncsInBulk() bool {
	_, ok := a.l.Peers.(bulkPeers)
	return ok
}

func (a recordAdapter) SyncQuotas(ctx context.Context, region string, usage []quota.Usage) []report.Result[quota.Record] {
	peers, _ := a.l.Peers.(bulkPeers)
	return peers.SyncQuotas(ctx, region, usage)
}

func (a recordAdapter) DecideQuota(ctx context.Context, region string, r records.Request) (records.Decision, error) {
	d, err := a.l.regionPeers().DecideQuota(ctx, region, QuotaRequest(r))
	return records.Decision(d), err
}

func (a recordAdapter) CorrectQuota(ctx context.Context, region string, c quota.Correction) (quota.Corrected, error) {
	peers, ok := a.l.Peers.(CorrectionPeers)
	if !ok {
		return quota.Corrected{}, errors.ErrUnsupported
	}
	result, err := peers.CorrectQuota(ctx, region, c)
	if !errors.Is(err, errors.ErrUnsupported) {
		a.l.metrics.Asked(region, err)
	}
	return result, err
}

// routinePeers is Peers that know the versions of all nodes.
type routinePeers interface{ AllowRoutine() bool }

func (a recordAdapter) AllowRoutine() bool {
	peers, ok := a.l.Peers.(routinePeers)
	return ok && peers.AllowRoutine()
}

// backlogLedger is a Ledger that keeps the coordinators informed of the node's backlog.
type backlogLedger interface {
	TellBacklog(backlog func() report.Backlog)
	// Leave is that of records.Ledger.
	Leave(ctx context.Context, usage []quota.Usage) bool
}

func (a recordAdapter) Leave(ctx context.Context, usage []quota.Usage) bool {
	ledger, ok := a.l.Ledger.(backlogLedger)
	return ok && ledger.Leave(ctx, usage)
}

func (a recordAdapter) HasLedger() bool { return a.l.Ledger != nil }

func (a recordAdapter) ReportUsage(ctx context.Context, usage []quota.Usage) ([]quota.Record, error) {
	return a.l.Ledger.ReportUsage(ctx, usage)
}
