package parts

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/memory"
	"github.com/weirhq/weir/regional/internal/memstore"
)

const (
	// maxMissed is how many buckets a node with ample memory keeps for each region.
	maxMissed = 50_000
	// A node offers a region its missed reports every redeliverEvery, in batches that double up
	// to maxRedeliveries while they succeed. So an outage costs one survey each time.
	redeliverEvery  = 500 * time.Millisecond
	maxRedeliveries = 128
)

// missedReport is spending of one bucket that a region has not confirmed.
type missedReport struct {
	spent float64
	// owed is that spending times the share that the region then held. The parts lack these
	// tokens if the region gives its share up before it hears of the spending.
	owed float64
	// at is the time of the latest spending.
	at time.Time
}

// missedReports are kept until their region has them, or the bucket has refilled.
type missedReports struct {
	mu sync.Mutex
	// byRegion has an entry for each region whose redelivery is planned or running.
	byRegion map[string]map[Bucket]missedReport
	// room is maxMissed, fitted to the node's memory.
	room int
}

// keep adds to what a region has missed of a bucket.
func (e *Estimates) keep(region string, b Bucket, r missedReport) {
	m := &e.missed
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.byRegion[region] == nil {
		m.byRegion[region] = map[Bucket]missedReport{}
		m.room = e.parts.self.Memory.Fit(maxMissed, memory.Ample)
		e.parts.work.After(redeliverEvery, func() { e.redeliver(region) })
	}

	reports := m.byRegion[region]
	earlier, known := reports[b]
	if !known && len(reports) >= m.room {
		e.parts.metrics.DroppedRepairs.Inc()
		return
	}
	if earlier.at.After(r.at) {
		r.at = earlier.at
	}
	r.spent += earlier.spent
	r.owed += earlier.owed
	reports[b] = r
}

// exchanging reports whether an active region has yet to confirm a report of a bucket.
// The reports that this region has missed are then probably on their way too.
func (e *Estimates) exchanging(b Bucket) bool {
	active := e.parts.self.Active()

	e.missed.mu.Lock()
	defer e.missed.mu.Unlock()
	return slices.ContainsFunc(active, func(region string) bool {
		_, missed := e.missed.byRegion[region][b]
		return missed
	})
}

// redeliver offers a region what it has missed, and plans the next offer.
func (e *Estimates) redeliver(region string) {
	ctx := e.parts.work.Context()
	if ctx.Err() != nil {
		return
	}

	for size := 1; size <= maxRedeliveries; size *= 2 {
		due := e.takeMissed(region, size)
		var advanced atomic.Bool
		background.Parallel(slices.Collect(maps.Keys(due)), func(_ int, b Bucket) {
			if e.offer(ctx, region, b, due[b]) {
				advanced.Store(true)
			}
		})
		if !advanced.Load() {
			break
		}
	}

	e.missed.mu.Lock()
	defer e.missed.mu.Unlock()
	if len(e.missed.byRegion[region]) == 0 {
		delete(e.missed.byRegion, region)
	} else {
		e.parts.work.After(redeliverEvery, func() { e.redeliver(region) })
	}
}

// takeMissed removes and returns up to n reports that are worth an offer. It drops needless ones.
func (e *Estimates) takeMissed(region string, n int) map[Bucket]missedReport {
	self := e.parts.self
	active := slices.Contains(self.Active(), region)
	expected := slices.Contains(self.OtherExpected(), region)

	e.missed.mu.Lock()
	defer e.missed.mu.Unlock()
	reports := e.missed.byRegion[region]
	due := map[Bucket]missedReport{}
	for b, r := range reports {
		switch {
		case len(due) == n:
			return due
		case time.Since(r.at) > memstore.RefillTime(b.Capacity/b.Refill):
			delete(reports, b)
		case active || r.owed != 0:
			due[b] = r
			delete(reports, b)
		case !expected:
			delete(reports, b)
		}
	}
	return due
}
