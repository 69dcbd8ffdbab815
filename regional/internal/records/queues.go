package records

import (
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/weirhq/weir/internal/model/report"
)

const (
	// A change that is not urgent reaches another copy within 5 s and the ledger within 30 s.
	syncDelay   = 4 * time.Second
	reportDelay = 20 * time.Second
	// firstDelay is that of a new record. Coordinators take a meter for unused after 2 s without a report.
	firstDelay = 500 * time.Millisecond
	// reportEvery separates the batches of a node, unless they would exceed smallBatch. Each costs the ledger as much as 50 records do.
	reportEvery = time.Second
	// replayDelay separates attempts to give the store what it missed.
	replayDelay = time.Second
	// syncTimeout is generous, so that a backlog slows syncs down instead of failing and repeating them.
	syncTimeout = 3 * time.Second
	syncBatch   = 64
	firstBatch  = 128
)

// queues hold a node's pending work. A change passes from replays to syncs to reports, or else takes
// the short way of routine.go. firsts are the syncs of new records, which are due sooner.
type queues struct {
	replays, firsts, syncs, reports *jobQueue
	routine, unbounded              *jobQueue
}

// newQueues leaves it to the caller to say what runs the jobs.
func newQueues(c *Config, most bounds, backlog *backlog, reportSize func() int) *queues {
	q := &queues{}
	dropped := func(queue string) func(*job) {
		counter := c.Metrics.Dropped.WithLabelValues(queue)
		return func(j *job) {
			counter.Inc()
			if j.returns > 0 { // no scan finds those
				c.Ledger.NoteLoss(report.MemoryFull, j.created)
			} else if !j.reported {
				backlog.drop(j.created)
			}
		}
	}
	q.replays = &jobQueue{
		work: c.Work, dropped: dropped("replay"),
		delay: replayDelay, early: replayDelay / 4, batch: fixed(256), workers: 2, maxJobs: most.held, maxRetries: 2 * most.held,
	}
	q.syncs = &jobQueue{
		work: c.Work, dropped: dropped("sync"),
		delay: syncDelay, early: reportEvery / 4, batch: fixed(syncBatch), workers: 4, maxJobs: most.jobs, maxRetries: most.jobs / 2,
	}
	q.firsts = &jobQueue{
		work: c.Work, dropped: dropped("sync"),
		delay: firstDelay, early: firstDelay, batch: fixed(firstBatch), workers: 4, maxJobs: most.jobs,
	}
	q.reports = &jobQueue{
		work: c.Work, dropped: dropped("report"), spreadsUrgent: true,
		delay: reportDelay, early: reportEvery, batch: reportSize, workers: 2, maxJobs: most.jobs, maxRetries: most.jobs / 2,
	}
	q.routine = &jobQueue{
		work: c.Work, dropped: dropped("routine"),
		delay: syncDelay, early: reportEvery, batch: reportSize, workers: 2, maxJobs: most.queued,
	}
	q.unbounded = &jobQueue{
		work: c.Work, dropped: func(*job) {}, // the ledger still gets them
		delay: maxUnboundedWait, early: reportEvery, batch: fixed(syncBatch), workers: 1, maxJobs: most.jobs,
	}
	for _, one := range []*jobQueue{q.syncs, q.firsts, q.reports, q.routine} {
		one.phase = time.Duration(xxhash.Sum64String(c.Self.Node) % uint64(reportEvery))
	}
	return q
}

// oldestUnread returns the time of the oldest change whose counts a job has yet to read from the store.
// A job joins its next queue before it leaves the last, so reading the queues in that order misses none.
func (q *queues) oldestUnread() time.Time {
	return earliest(q.firsts.oldest(), q.routine.oldest(), q.syncs.oldest())
}

// oldest is oldestUnread for all unreported changes. A record that has changed during its report returns to routine.
func (q *queues) oldest() time.Time {
	return earliest(q.oldestUnread(), q.reports.oldest(), q.routine.oldest())
}
