package regional

import (
	"context"
	"errors"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/fallback"
)

// capabilities resolves the optional interfaces of a field of Config once. Programs may replace
// the field after New, so it does so again when the field has another value.
type capabilities[Field comparable, Resolved any] struct {
	field   *Field
	resolve func(Field) Resolved
	last    atomic.Pointer[resolution[Field, Resolved]]
}

type resolution[Field, Resolved any] struct {
	of Field
	to Resolved
}

func (c *capabilities[Field, Resolved]) get() *Resolved {
	if last := c.last.Load(); last != nil && last.of == *c.field {
		return &last.to
	}
	next := &resolution[Field, Resolved]{*c.field, c.resolve(*c.field)}
	if reflect.ValueOf(next.of).Comparable() { // or else == would panic
		c.last.Store(next)
	}
	return &next.to
}

type (
	storeCapabilities = capabilities[Store, fullStore]
	peerCapabilities  = capabilities[Peers, fullPeers]
)

// fullStore is a Store with its optional interfaces.
type fullStore struct {
	Store

	logs     LogStore      // nil if the store cannot refund entries
	tracking TrackingStore // nil if the store keeps no estimates
}

func resolveStore(s Store) fullStore {
	return fullStore{Store: s, logs: optional[LogStore](s, nil), tracking: optional[TrackingStore](s, nil)}
}

// fullPeers is Peers with their optional interfaces. The embedded ones and neighbours can always be called; the others may be nil.
type fullPeers struct {
	Peers
	RegionPeers
	CorrectionPeers
	NeighbourPeers
	livesPeers
	receiptPeers
	holderPeers

	neighbours   fallback.Peers
	learnedHomes learnedHomePeers
	bulk         bulkPeers
	heartbeats   HeartbeatPeers
}

func resolvePeers(p Peers) fullPeers {
	return fullPeers{
		Peers:           p,
		RegionPeers:     optional[RegionPeers](p, unsupported{}),
		CorrectionPeers: optional[CorrectionPeers](p, unsupported{}),
		NeighbourPeers:  optional[NeighbourPeers](p, unsupported{}),
		livesPeers:      optional[livesPeers](p, unsupported{}),
		receiptPeers:    optional[receiptPeers](p, unsupported{}),
		holderPeers:     optional[holderPeers](p, unsupported{}),
		neighbours:      optional[fallback.Peers](p, unsupported{}),
		learnedHomes:    optional[learnedHomePeers](p, nil),
		bulk:            optional[bulkPeers](p, nil),
		heartbeats:      optional[HeartbeatPeers](p, nil),
	}
}

// bulkPeers is Peers that send many records in one message.
type bulkPeers interface {
	SyncQuotas(ctx context.Context, region string, usage []quota.Usage) []report.Result[quota.Record]
}

// livesPeers is Peers that know whether all nodes and coordinators have wire.FeatureLives.
type livesPeers interface{ AllSupportLives() bool }

// receiptPeers is Peers that know whether every node that may get a receipt reads more than the basic form.
type receiptPeers interface{ ReadFullReceipts() bool }

// holderPeers is Peers that know which nodes have wire.FeatureHolders, and can call them.
type holderPeers interface {
	Holders() []string
	Holder(node string) outage.Holder
	MayExpireUnused() bool
}

// optional returns value as an Interface, or the substitute if it is none.
func optional[Interface any](value any, substitute Interface) Interface {
	if implemented, ok := value.(Interface); ok {
		return implemented
	}
	return substitute
}

// unsupported stands in for the optional interfaces that Peers lack.
type unsupported struct{}

func (unsupported) AllSupportLives() bool                        { return false }
func (unsupported) ReadFullReceipts() bool                       { return false }
func (unsupported) KeepWholeLimits() bool                        { return false }
func (unsupported) KeepWholeSlots() bool                         { return false }
func (unsupported) MayExpireUnused() bool                        { return false }
func (unsupported) Holders() []string                            { return nil }
func (unsupported) Holder(string) outage.Holder                  { return nil }
func (unsupported) Forget(context.Context, string, Notice) error { return nil }

func (unsupported) Charge(context.Context, string, []outage.Charge) error {
	return errors.ErrUnsupported
}

func (unsupported) TransferLocal(context.Context, string, Transfer) (Level, error) {
	return Level{}, nil
}

func (unsupported) CorrectQuota(context.Context, string, quota.Correction) (quota.Corrected, error) {
	return quota.Corrected{}, errors.ErrUnsupported
}

func (unsupported) Transfer(context.Context, string, Transfer) (Level, error) {
	return Level{}, errors.ErrUnsupported
}

func (unsupported) FreeNewest(context.Context, string, string, time.Duration) (bool, error) {
	return false, errors.ErrUnsupported
}

func (unsupported) SyncQuota(context.Context, string, quota.Usage) (quota.Record, error) {
	return quota.Record{}, errors.ErrUnsupported
}

func (unsupported) DecideQuota(context.Context, string, QuotaRequest) (QuotaDecision, error) {
	return QuotaDecision{}, errors.ErrUnsupported
}
