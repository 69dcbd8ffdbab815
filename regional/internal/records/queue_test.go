package records

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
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
		k := idleKeeper()
		dropped := func() float64 {
			var m dto.Metric
			assert.NoError(t, k.metrics.Dropped.WithLabelValues("sync").Write(&m))
			return m.GetCounter().GetValue()
		}
		var ran atomic.Int64
		k.queues.syncs.run = func(_ context.Context, jobs []job) { ran.Add(int64(len(jobs))) }
		for i := range 25_010 {
			k.queues.syncs.retry(job{Usage: quota.Usage{Account: quota.Account{Key: "old" + strconv.Itoa(i)}}})
		}
		assert.InDelta(t, 10, dropped(), 0)
		for i := range 25_100 {
			k.queues.syncs.add(job{Usage: quota.Usage{Account: quota.Account{Key: strconv.Itoa(i)}}})
		}
		k.work.Close()
		assert.EqualValues(t, 50_000, ran.Load())
		assert.InDelta(t, 110, dropped(), 0)
	})
}

func TestTheBacklogIsBoundedAndKnowsWhatItDropped(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		k := idleKeeper()
		defer k.work.Close()
		k.queues.routine.run = func(context.Context, []job) {}
		began := time.Now()
		for i := range report.MaxQueued + 10 {
			if i == report.MaxQueued {
				time.Sleep(time.Second)
			}
			k.reporter.queueRoutine(quota.Account{Key: strconv.Itoa(i)}, 1, time.Now())
		}
		assert.Len(t, k.queues.routine.byKey, report.MaxQueued)
		assert.Equal(t, report.Backlog{Queued: began, Dropped: report.Span{From: time.Now(), Until: time.Now()}}, k.Backlog())
	})
}

func TestABusyQueueSpreadsItsBatches(t *testing.T) {
	for _, c := range []struct{ perSecond, largest, batches int }{{20, 21, 6}, {500, 100, 26}, {2000, 210, 51}} {
		simtime.Test(t, func(t *testing.T) {
			k := idleKeeper()
			defer k.work.Close()
			var ran, batches atomic.Int64
			k.queues.routine.batch = fixed(maxReportSize)
			k.queues.routine.run = func(_ context.Context, jobs []job) {
				assert.LessOrEqual(t, len(jobs), c.largest)
				ran.Add(int64(len(jobs)))
				batches.Add(1)
			}
			for i := range 5 * c.perSecond {
				k.reporter.queueRoutine(quota.Account{Key: strconv.Itoa(i)}, 1, time.Now())
				time.Sleep(time.Second / time.Duration(c.perSecond))
			}
			time.Sleep(syncDelay + jobTick)
			assert.EqualValues(t, 5*c.perSecond, ran.Load())
			assert.LessOrEqual(t, int(batches.Load()), c.batches)
		})
	}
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
		k := idleKeeper()
		defer k.work.Close()
		k.queues.replays.run = func(context.Context, []job) {}
		for i := range 50_010 {
			k.Holder.hold(quota.Account{Key: strconv.Itoa(i)}, quota.Record{}, quota.Counts{Spent: 1})
		}
		assert.Equal(t, 50_000, k.Holder.held.count())
	})
}

func heapMB() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / 1e6
}

// stalledKeeper returns a keeper whose queues do not move.
func stalledKeeper() *Keeper {
	k := idleKeeper()
	for _, q := range []*jobQueue{k.queues.routine, k.queues.unbounded, k.queues.firsts, k.queues.syncs, k.queues.reports, k.queues.replays} {
		q.delay = time.Hour
		q.run = func(context.Context, []job) {}
	}
	return k
}

// queueEverywhere adds a customer's record to all that waits for the ledger.
func queueEverywhere(k *Keeper, i int) quota.Usage {
	customer := fmt.Sprintf("customer-%09d", i)
	account := quota.Account{Key: fmt.Sprintf("rl:{%016x}:calls#quota:month:2027-01", i), Customer: []string{customer}}
	record := quota.Record{Writers: map[string]quota.Counts{"us-east@0123456789": {Spent: 1}}, Terms: quota.Terms{Plans: make([]quota.Plan, 1)}}
	k.recent.note(&account, func(s *seen) { s.terms = record.Terms })
	k.queues.routine.add(jobFor(account, false))
	for _, q := range []*jobQueue{k.queues.unbounded, k.queues.firsts, k.queues.syncs, k.queues.reports} {
		q.add(job{Usage: quota.Usage{Account: account, Record: record.Merge(record)}})
	}
	return quota.Usage{Account: account, Record: record}
}

// BenchmarkFullQueues measures the heap of a node whose ledger takes nothing, after twice the records that it can queue.
func BenchmarkFullQueues(b *testing.B) {
	for b.Loop() {
		k := stalledKeeper()
		empty, sizes := heapMB(), []float64{}
		for i := range 2 * report.MaxQueued {
			queueEverywhere(k, i)
			if (i+1)%report.MaxQueued == 0 {
				sizes = append(sizes, heapMB()-empty)
			}
		}
		b.ReportMetric(sizes[0], "MB")
		b.ReportMetric(sizes[1]/sizes[0], "twice/full")
		k.work.Close()
	}
}

// The limit is that of a container with 256 MiB, and the counts are those of docs/operations.md.
func TestFullQueuesAndHeldUsageTakeUnderAThirdOfTheMemoryLimit(t *testing.T) {
	const limit = 256 << 20 * 8 / 10
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	k := stalledKeeper()
	defer k.work.Close()
	empty := heapMB()
	for i := range 60_000 {
		u := queueEverywhere(k, i)
		k.Holder.Hold(u.Account, u.Record.Terms, 1)
	}
	assert.Less(t, heapMB()-empty, limit/3/1e6)
	assert.InDelta(t, 10_000, k.Holder.held.count(), 1)
	assert.InDelta(t, 25_000, len(k.queues.routine.pending()), 1)
}

type unusedLedger struct{ Ledger }

func (unusedLedger) HasLedger() bool { return true }
func (unusedLedger) NoteHeld()       {}

func (unusedLedger) NoteLoss(report.Cause, time.Time) {}

func idleKeeper() *Keeper {
	k := New(Config{Self: &cluster.Self{}, Ledger: unusedLedger{}, Work: background.NewGroup(), Metrics: observe.NewMetrics(nil)})
	k.recent.watch = func() {}
	return k
}

// lossLedger collects the causes of losses.
type lossLedger struct {
	unusedLedger
	causes []report.Cause
}

func (l *lossLedger) NoteLoss(cause report.Cause, _ time.Time) { l.causes = append(l.causes, cause) }

func TestAdmittedUsageWithoutRoomIsALoss(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		ledger := &lossLedger{}
		terms := quota.Terms{Plans: []quota.Plan{{Policy: "p"}}}
		k := New(Config{Self: &cluster.Self{}, Ledger: ledger, Work: background.NewGroup(), Metrics: observe.NewMetrics(nil)})
		defer k.work.Close()
		k.queues.replays.run = func(context.Context, []job) {}
		for i := range maxHeld {
			k.Holder.Hold(quota.Account{Key: strconv.Itoa(i)}, terms, 1)
		}
		_, hasRoom := k.Holder.DecideHeld(t.Context(), HeldRequest{Request: Request{Account: quota.Account{Key: "only read"}}, Look: true})
		assert.False(t, hasRoom)
		assert.Empty(t, ledger.causes)
		k.Holder.Hold(quota.Account{Key: "one more"}, terms, 1)
		assert.Equal(t, []report.Cause{report.MemoryFull}, ledger.causes)
		assert.Zero(t, k.Backlog().Dropped, "no scan can find it")
	})
}

func TestTheBacklogSeesOldUsageBehindNew(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		k, old := idleKeeper(), time.Now().Add(-20*time.Second)
		defer k.work.Close()
		k.queues.routine.run = func(context.Context, []job) {}
		k.reporter.queueRoutine(quota.Account{Key: "new"}, 1, time.Now())
		k.reporter.queueRoutine(quota.Account{Key: "changed during a slow report"}, 1, old)
		assert.Equal(t, old, k.Backlog().Queued)
		time.Sleep(5 * time.Second)
		assert.Zero(t, k.Backlog().Queued)
	})
}

func TestUnconfirmedUsageIsForgottenOnlyAsADrop(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		k, began := idleKeeper(), time.Now()
		for i := range report.MaxQueued {
			k.recent.note(&quota.Account{Key: strconv.Itoa(i)}, func(*seen) {})
		}
		time.Sleep(time.Hour)
		k.recent.forgetOld()
		assert.Len(t, k.recent.all(), report.MaxQueued)
		assert.Zero(t, k.Backlog().Dropped)
		k.recent.note(&quota.Account{Key: "one more"}, func(*seen) {})
		assert.Less(t, len(k.recent.all()), report.MaxQueued)
		assert.Equal(t, report.Span{From: began, Until: time.Now()}, k.Backlog().Dropped)
	})
}
