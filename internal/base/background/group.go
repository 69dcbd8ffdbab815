// Package background runs work beside requests: goroutines whose panics do not end the
// process, and periodic loops.
package background

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// maxOptional bounds the jobs of TryGo that are in flight in a group.
const maxOptional = 10_000

// Group owns the goroutines of one component until Close.
type Group struct {
	optional atomic.Int64
	closing  context.Context //nolint:containedctx // the lifetime of the group, not of a call
	close    context.CancelFunc

	// A request may start a job while Close waits, at which a sync.WaitGroup can panic.
	mu      sync.Mutex
	running int
	idle    sync.Cond
}

// NewGroup returns an open group.
func NewGroup() *Group {
	g := &Group{}
	g.idle.L = &g.mu
	g.closing, g.close = context.WithCancel(context.Background())
	return g
}

// Go runs a job. A panic is logged and counted, and ends only that job.
func (g *Group) Go(job func()) {
	g.addRunning(1)
	go func() {
		defer g.addRunning(-1)
		Run(job)
	}()
}

func (g *Group) addRunning(jobs int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running += jobs
	if g.running == 0 {
		g.idle.Broadcast()
	}
}

// Await is Go that waits for the job until ctx ends, and reports whether the job has ended.
func (g *Group) Await(ctx context.Context, job func()) bool {
	done := make(chan struct{})
	g.Go(func() {
		defer close(done)
		job()
	})
	select {
	case <-done:
		return true
	case <-ctx.Done():
		return false
	}
}

// After is Go after a delay, or as soon as the group closes. No goroutine waits meanwhile,
// so a user's test passes synctest and leak checks without closing its limiter.
func (g *Group) After(d time.Duration, job func()) {
	g.addRunning(1)
	due, cancel := context.WithTimeout(g.closing, d)
	context.AfterFunc(due, func() {
		defer g.addRunning(-1)
		cancel()
		Run(job)
	})
}

// TryGo is Go for a job that may be dropped. It reports false when too many are in flight.
func (g *Group) TryGo(job func()) bool {
	if g.optional.Add(1) > maxOptional {
		g.optional.Add(-1)
		return false
	}
	g.Go(func() {
		defer g.optional.Add(-1)
		job()
	})
	return true
}

// Context ends when Close is called.
func (g *Group) Context() context.Context { return g.closing }

// Sleep pauses a job. It returns false, early, when the group is closing.
func (g *Group) Sleep(d time.Duration) bool { return Sleep(g.closing, d) }

// Close wakes all sleeping jobs and waits for every job, including those that they start.
func (g *Group) Close() {
	g.close()

	g.mu.Lock()
	defer g.mu.Unlock()
	for g.running > 0 {
		g.idle.Wait()
	}
}
