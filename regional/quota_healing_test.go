package regional_test

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

func TestEveryNodeNoticesThatAPartitionHasEnded(t *testing.T) {
	during := map[string]regional.Request{
		"after a check whose sync another node retries": {Attributes: customer, Cost: 1},
		"after a look": {Attributes: customer, Look: true},
	}

	for name, request := range during {
		t.Run(name, func(t *testing.T) {
			withLedger(t, monthly(90, "onStoreFailure: closed"), func(t *testing.T, w *world, _ *ledger) {
				require.Equal(t, 3, w.passing(t, 3, w.names...))
				time.Sleep(10 * time.Second)

				w.silence("c")
				for _, node := range w.nodes["c"] {
					_, err := node.Check(t.Context(), request)
					require.NoError(t, err)
					time.Sleep(20 * time.Second)
				}
				w.silence("")
				time.Sleep(10 * time.Second)

				answer, err := w.nodes["c"][0].Check(t.Context(), regional.Request{Attributes: customer, Cost: 80})
				require.NoError(t, err)
				assert.True(t, answer.Allowed)
			})
		})
	}
}

// Nodes that disagree on which regions answer choose different deciders, whose charges deny each other.
func TestTheLastUnitIsAdmittedAfterAPartition(t *testing.T) {
	for _, cutOff := range []string{"a", "b", "c"} {
		t.Run(cutOff, func(t *testing.T) {
			withLedger(t, monthly(90, "onStoreFailure: closed"), func(t *testing.T, w *world, l *ledger) {
				require.Equal(t, 89, w.passing(t, 89, w.names...))
				time.Sleep(10 * time.Second)

				w.silence(cutOff)
				for _, region := range w.names {
					for _, node := range w.nodes[region] {
						answer, err := node.Check(t.Context(), regional.Request{Attributes: customer, Cost: 1})
						require.NoError(t, err)
						require.False(t, answer.Allowed)
						time.Sleep(10 * time.Second)
					}
				}
				w.silence("")
				time.Sleep(10 * time.Second)

				w.each(func(node *regional.Limiter) {
					go func() {
						_, err := node.Check(t.Context(), regional.Request{Attributes: customer, Cost: 1})
						assert.NoError(t, err)
					}()
				})
				assert.Equal(t, 90, l.billed())
			})
		})
	}
}

// peersWithFullRedis reaches a region "c" whose Redis answers reads, and refuses writes.
type peersWithFullRedis struct{ peers }

func (p peersWithFullRedis) SyncQuotaInBatch(ctx context.Context, region string, u quota.Usage, patience time.Duration) (quota.Record, error) {
	if region != "c" || u.Record.Empty() {
		return p.peers.SyncQuotaInBatch(ctx, region, u, patience)
	}

	time.Sleep(2 * p.w.oneWay)
	return quota.Record{}, quota.ErrNotApplied
}

func (p peersWithFullRedis) SyncQuotas(ctx context.Context, _ report.Timing, region string, usage []quota.Usage) []report.Result[quota.Record] {
	results := make([]report.Result[quota.Record], len(usage))
	background.Parallel(usage, func(i int, u quota.Usage) { results[i].Value, results[i].Err = p.SyncQuotaInBatch(ctx, region, u, 0) })
	return results
}

func (p peersWithFullRedis) DecideQuota(ctx context.Context, region string, r regional.QuotaRequest) (regional.QuotaDecision, error) {
	if region != "c" {
		return p.peers.DecideQuota(ctx, region, r)
	}

	time.Sleep(2 * p.w.oneWay)
	return regional.QuotaDecision{}, quota.ErrNotApplied
}

func TestChecksDoNotKeepWaitingForARegionWhoseRedisIsFull(t *testing.T) {
	withLedger(t, monthly(1, "onStoreFailure: local"), func(t *testing.T, w *world, _ *ledger) {
		w.each(func(node *regional.Limiter) { setPeers(node, peersWithFullRedis{peers{w, node.Region}}) })

		const roundTrip = 100 * ms
		var slow int
		for i := range 12 {
			began := time.Now()
			request := regional.Request{Attributes: attributes{"k": strconv.Itoa(i)}, Cost: 1}
			answer, err := w.nodes["a"][0].Check(t.Context(), request)
			require.NoError(t, err)
			require.True(t, answer.Allowed)

			if time.Since(began) > 5*roundTrip {
				slow++
			}
			time.Sleep(4 * time.Second)
		}
		assert.LessOrEqual(t, slow, 1+nodesPerRegion, "this node and those of region b each wait for retries once")
	})
}
