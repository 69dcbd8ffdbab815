package usage_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/usage"
)

// replayingRegion holds a charge of 10, and applies it just before its record is read.
type replayingRegion struct {
	after   quota.Record
	applied atomic.Bool
}

func (*replayingRegion) Regions() []string { return []string{"us"} }

func (r *replayingRegion) SyncQuota(context.Context, string, quota.Usage) (quota.Record, error) {
	r.applied.Store(true)
	return r.after, nil
}

func (r *replayingRegion) HeldSums(_ context.Context, keys []string) (sums []outage.Sum, answered []string) {
	sum := outage.Sum{Key: keys[0], Node: "us-1", Region: "us"}
	if !r.applied.Load() {
		sum.Total = outage.Total{Units: 10, Charged: 10}
	}
	return []outage.Sum{sum}, r.Regions()
}

func TestAnEventCountsAChargeOnceWhileItIsReplayed(t *testing.T) {
	f := setup(t, usage.NewMemory())
	receiver := httptest.NewServer(f)
	defer receiver.Close()
	webhook, err := usage.NewWebhook(receiver.URL, secrets)
	require.NoError(t, err)
	region := &replayingRegion{after: f.spent("free", "acme", 95).Record}
	f.Ledger = usage.New(usage.Config{Store: f.store, Policies: f.policies, Regions: region, Webhook: webhook})

	f.report(f.spent("free", "acme", 85))
	got := f.deliver(time.Now().Add(time.Hour), http.StatusOK)
	require.Len(t, got, 1)
	require.EqualValues(t, 95, got[0].Data.Used)
}
