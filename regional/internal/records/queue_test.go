package records

import (
	"context"
	"fmt"
	"runtime"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/internal/test/testenv/simtime"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/observe"
)

func TestAFullQueueDropsRetriesFirst(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		k := New(Config{Self: &cluster.Self{}, Work: background.NewGroup(), Metrics: observe.NewMetrics(nil)})
		dropped := func() float64 {
			var m dto.Metric
			assert.NoError(t, k.metrics.Dropped.WithLabelValues("sync").Write(&m))
			return m.GetCounter().GetValue()
		}
		var ran atomic.Int64
		k.syncs.run = func(_ context.Context, jobs []job) { ran.Add(int64(len(jobs))) }
		for i := range 25_010 {
			k.syncs.retry(job{Usage: quota.Usage{Account: quota.Account{Key: "old" + strconv.Itoa(i)}}})
		}
		assert.InDelta(t, 10, dropped(), 0)
		for i := range 25_100 {
			k.syncs.add(job{Usage: quota.Usage{Account: quota.Account{Key: strconv.Itoa(i)}}})
		}
		k.work.Close()
		assert.EqualValues(t, 50_000, ran.Load())
		assert.InDelta(t, 110, dropped(), 0)
	})
}

func TestTheBacklogIsBoundedAndKnowsWhatItDropped(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		k := New(Config{Self: &cluster.Self{}, Work: background.NewGroup(), Metrics: observe.NewMetrics(nil)})
		defer k.work.Close()
		k.routine.run = func(context.Context, []job) {}
		began := time.Now()
		for i := range report.MaxQueued + 10 {
			if i == report.MaxQueued {
				time.Sleep(time.Second)
			}
			k.queueRoutine(quota.Account{Key: strconv.Itoa(i)}, 1, time.Now())
		}
		assert.Len(t, k.routine.byKey, report.MaxQueued)
		assert.Equal(t, report.Backlog{Queued: began, Dropped: report.Span{From: time.Now(), Until: time.Now()}}, k.Backlog())
	})
}

func TestBackgroundWorkKeepsTheDenialOfALaterCheck(t *testing.T) {
	now := time.Now()
	denied := job{Usage: quota.Usage{Account: quota.Account{Limit: 938, At: now}, Denied: true, DeniedCost: 823}}
	restoring := jobFor(quota.Account{Limit: 1000, At: now.Add(-time.Minute)}, true)
	restoring.absorb(&denied)
	assert.Equal(t, denied.Usage, restoring.Usage)
}

func TestHeldRecordsAreBounded(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		k := New(Config{Self: &cluster.Self{}, Work: background.NewGroup(), Metrics: observe.NewMetrics(nil)})
		defer k.work.Close()
		k.replays.run = func(context.Context, []job) {}
		for i := range 50_010 {
			k.hold(quota.Account{Key: strconv.Itoa(i)}, quota.Record{}, quota.Counts{Spent: 1})
		}
		assert.Equal(t, 50_000, k.held.count())
	})
}

// BenchmarkFullQueues measures the heap of a node whose ledger takes nothing, after twice the records that it can queue.
func BenchmarkFullQueues(b *testing.B) {
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc) / 1e6
	}
	for b.Loop() {
		k := New(Config{Self: &cluster.Self{}, Work: background.NewGroup(), Metrics: observe.NewMetrics(nil)})
		queues := []*jobQueue{k.routine, k.unbounded, k.firsts, k.syncs, k.reports}
		for _, q := range queues {
			q.delay, q.run = time.Hour, func(context.Context, []job) {}
		}
		empty, sizes := heap(), []float64{}
		for i := range 2 * report.MaxQueued {
			customer := fmt.Sprintf("customer-%09d", i)
			account := quota.Account{Key: fmt.Sprintf("rl:{%016x}:calls#quota:month:2027-01", i), Customer: []string{customer}}
			record := quota.Record{Writers: map[string]quota.Counts{"us-east@0123456789": {Spent: 1}}, Terms: quota.Terms{Plans: make([]quota.Plan, 1)}}
			k.recent.note(&account, func(s *seen) { s.terms = record.Terms })
			k.routine.add(jobFor(account, false))
			for _, q := range queues[1:] {
				q.add(job{Usage: quota.Usage{Account: account, Record: record.Merge(record)}})
			}
			if (i+1)%report.MaxQueued == 0 {
				sizes = append(sizes, heap()-empty)
			}
		}
		b.ReportMetric(sizes[0], "MB")
		b.ReportMetric(sizes[1]/sizes[0], "twice/full")
		k.work.Close()
	}
}
