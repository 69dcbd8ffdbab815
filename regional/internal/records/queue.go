package records

import (
	"container/list"
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/report"
)

const (
	// jobTick is how long urgent jobs are collected into a batch.
	jobTick = 20 * time.Millisecond
	// maxLateness is the delay from which a queue works at full speed.
	maxLateness = 250 * time.Millisecond
	// A batch is encoded in one go, which delays checks. A busy queue therefore runs smallBatch jobs
	// at a time, but at most once in minBatchGap, since each batch has a fixed cost at its receiver.
	smallBatch  = 100
	minBatchGap = 100 * time.Millisecond
	// drainTime is how long a queue keeps working after Close.
	drainTime = 3 * time.Second
)

// jobQueue holds at most one job per record, and runs them in batches: urgent ones at the
// next tick, others within a delay. It has a goroutine only while it has jobs.
type jobQueue struct {
	work    *background.Group
	dropped func(*job)
	run     func(context.Context, []job)
	delay   time.Duration
	// early is how long before its time a delayed job may join a batch.
	early time.Duration
	// phase shifts this node's batches against those of other nodes, whose load began at the same moment.
	phase time.Duration
	// spreadsUrgent says that urgent jobs use the store only after their urgent part.
	spreadsUrgent bool
	// batch returns the size of the next batch.
	batch   func() int
	workers int
	// maxJobs is the length beyond which jobs are dropped, and maxRetries the same for retries. It is 0 for a queue without retries.
	maxJobs, maxRetries int

	mu              sync.Mutex
	byKey           map[string]*list.Element // nil while no goroutine runs
	urgent, delayed list.List                // of *job, oldest first
	running         list.List                // of []job
	created         ages                     // of the jobs in these lists
	abandoned       []job                    // failed while the limiter was closing
	wake            chan struct{}            // tells the goroutine of an urgent job or a finished batch
}

func fixed(size int) func() int { return func() int { return size } }

func jobOf(e *list.Element) *job {
	j, _ := e.Value.(*job)
	return j
}

// add queues a job, or updates the one that waits for the same record. It reports false if the job was dropped.
func (q *jobQueue) add(j job) bool {
	j.date()
	q.mu.Lock()
	defer q.mu.Unlock()
	e := q.byKey[j.Account.Key]
	if e == nil {
		return q.pushLocked(j, q.maxJobs)
	}
	waiting := jobOf(e)
	if j.urgent && !waiting.urgent {
		q.byKey[j.Account.Key] = q.urgent.PushBack(q.delayed.Remove(e))
		q.wakeLocked()
	}
	j.absorb(waiting)
	j.urgent, j.due = j.urgent || waiting.urgent, waiting.due
	q.created.add(j.created)
	q.created.remove(waiting.created)
	*waiting = j
	return true
}

// retry queues an old job for after the delay, unless the limiter is closing. It reports false if the job was dropped.
func (q *jobQueue) retry(j job) bool {
	j.date()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.work.Context().Err() != nil {
		q.abandoned = append(q.abandoned, j)
		return false
	}
	if e := q.byKey[j.Account.Key]; e != nil {
		q.created.remove(jobOf(e).created)
		jobOf(e).absorb(&j)
		q.created.add(jobOf(e).created)
		return true
	}
	j.urgent = false
	return q.pushLocked(j, q.maxRetries)
}

func (q *jobQueue) pushLocked(j job, limit int) bool {
	if len(q.byKey) >= limit {
		q.dropped(new(j))
		return false
	}
	if q.byKey == nil {
		q.byKey, q.wake = map[string]*list.Element{}, make(chan struct{}, 1)
		q.work.Go(q.serve)
	}
	j.due = time.Now().Add(q.delay)
	q.created.add(j.created)
	lane := &q.delayed
	if j.urgent {
		lane = &q.urgent
		q.wakeLocked()
	}
	q.byKey[j.Account.Key] = lane.PushBack(new(j))
	return true
}

func (q *jobQueue) serve() {
	var workers errgroup.Group
	workers.SetLimit(q.workers)
	defer func() { _ = workers.Wait() }()
	for !q.stopIfIdle() {
		q.awaitWork()
		closing := !q.work.Sleep(jobTick)
		dueBy, until := q.dueBy(), time.Now().Add(drainTime)
		if closing {
			dueBy = until.Add(q.delay)
		}
		for more := true; more && time.Now().Before(until); {
			size := q.batch()
			jobs, finished := q.take(dueBy, size)
			more = len(jobs) == size
			if len(jobs) > 0 {
				workers.Go(func() error {
					defer background.Recover()
					defer finished()
					q.run(report.WithSpread(context.Background(), !closing && q.hasTime(jobs)), jobs)
					return nil
				})
			}
		}
		if closing {
			if _ = workers.Wait(); time.Now().After(until) {
				return
			}
		}
	}
}

// hasTime reports whether a batch may spread its work: nothing waits for it, and the queue keeps up.
func (q *jobQueue) hasTime(jobs []job) bool {
	return !slices.ContainsFunc(jobs, func(j job) bool {
		if j.urgent {
			return !q.spreadsUrgent || time.Since(j.due.Add(-q.delay)) > maxLateness
		}
		return time.Since(j.due) > maxLateness
	})
}

// dueBy returns the time up to which delayed jobs run now. Once the first is due, those that are nearly due fill a small batch.
func (q *jobQueue) dueBy() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	e := q.delayed.Front()
	if e == nil || jobOf(e).due.After(now) {
		return now
	}
	ahead := now.Add(-q.phase).Truncate(q.early).Add(q.phase + q.early).Sub(now)
	if q.delayed.Len() > smallBatch {
		for range smallBatch - 1 {
			e = e.Next()
		}
		if filled := jobOf(e).due.Sub(now); filled < q.early {
			ahead = max(filled, minBatchGap)
		}
	}
	return now.Add(ahead) // keeps the monotonic reading, which Truncate drops
}

func (q *jobQueue) wakeLocked() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// awaitWork returns when a job is due at the next tick, or the queue may have become idle.
func (q *jobQueue) awaitWork() {
	q.mu.Lock()
	pause, wake := q.delay, q.wake
	if q.urgent.Len() > 0 {
		pause = 0
	} else if first := q.delayed.Front(); first != nil {
		pause = time.Until(jobOf(first).due)
	}
	q.mu.Unlock()
	if pause <= jobTick {
		return
	}
	select {
	case <-wake:
	case <-q.work.Context().Done():
	case <-time.After(pause - jobTick):
	}
}

// take removes a batch of jobs that are due. A quarter of it is reserved for delayed jobs,
// so that urgent ones cannot starve them.
func (q *jobQueue) take(dueBy time.Time, batch int) (jobs []job, finished func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	var taken []*job // a job is large, so it is copied only once
	fill := func(lane *list.List, size int) {
		for e := lane.Front(); e != nil && len(taken) < size && (jobOf(e).urgent || !jobOf(e).due.After(dueBy)); e = lane.Front() {
			taken = append(taken, jobOf(e))
			delete(q.byKey, jobOf(e).Account.Key)
			lane.Remove(e)
		}
	}
	fill(&q.delayed, batch/4)
	fill(&q.urgent, batch)
	fill(&q.delayed, batch)
	if len(taken) == 0 {
		return nil, nil
	}
	jobs = make([]job, len(taken))
	for i, j := range taken {
		jobs[i] = *j
	}
	e := q.running.PushBack(jobs)
	return jobs, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.running.Remove(e)
		for i := range jobs {
			q.created.remove(jobs[i].created)
		}
		q.wakeLocked()
	}
}

func (q *jobQueue) stopIfIdle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.byKey) == 0 && q.running.Len() == 0 {
		q.byKey = nil
	}
	return q.byKey == nil
}

// each visits the jobs that are waiting or in flight.
func (q *jobQueue) each(visit func(*job)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, e := range q.byKey {
		visit(jobOf(e))
	}
	for e := q.running.Front(); e != nil; e = e.Next() {
		jobs, _ := e.Value.([]job)
		for i := range jobs {
			visit(&jobs[i])
		}
	}
}

func (q *jobQueue) pending() (jobs []job) {
	q.each(func(j *job) { jobs = append(jobs, *j) })
	return jobs
}

func (q *jobQueue) abandonedJobs() []job {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.abandoned
}

// oldest returns the time of the oldest unreported change that is waiting or in flight; zero if there is none.
func (q *jobQueue) oldest() time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.created.oldest()
}
