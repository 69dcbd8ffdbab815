package lua

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"go.opentelemetry.io/otel/codes"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/throttle"
	"github.com/weirhq/weir/internal/base/trace"
	"github.com/weirhq/weir/quota"
)

const (
	// lateReply is how long a connection stays open for a reply. A Redis that stalls still runs what it has received,
	// and only the reply tells what it has charged.
	lateReply = 11 * time.Second
	// pipelineTimeout is how long a shard, and a patient call, wait for a pipeline.
	pipelineTimeout = time.Second
	dialTimeout     = pipelineTimeout / 2
	// probeEvery is how often a call may try a shard that failed.
	probeEvery = 100 * time.Millisecond
	// maxLooks at a pipeline within the deadline. Counted so, the time does not go on while this node is paused.
	maxLooks = 5
	// eachLook Redis should have done so many commands of a long pipeline.
	eachLook = 50
	// maxPipeline keeps the first command of a pipeline from waiting long for the last.
	maxPipeline = 256
	// awaitMigration is how long a divisible call is repeated while the keys of its slot are on two servers.
	awaitMigration = 2 * time.Millisecond
)

// pipeline is the calls that a shard sends at once. The shard's mutex guards it.
type pipeline struct {
	calls       []*call
	servers     []*shard      // that it waits for; others when keys have moved
	sentAt      time.Time     // to the last of them
	discovering bool          // it waits for the layout of the cluster
	looks       int           // in a row that found Redis asked, and nothing from it
	finished    chan struct{} // nil until a call has timed out
}

// timeout returns the error for a call that no longer waits for the pipeline.
func (p *pipeline) timeout() error {
	if p.finished == nil {
		p.finished = make(chan struct{})
	}
	return &timeoutError{p.finished}
}

// shard sends the commands of one server, as one pipeline whatever came while
// the last one was under way: pipelines grow with the load, and no timer holds a
// check back.
//
// When Redis has a pipeline for longer than the store's deadline, or refuses it, the
// circuit breaker opens: calls fail at once until a probe succeeds.
type shard struct {
	store *Store
	addr  string

	mu                 sync.Mutex
	waiting            []*call
	underWay           *pipeline // nil when no goroutine sends what waits
	riders             []*call
	look, giveUp, ride *time.Timer
	failed             bool      // the last pipeline
	openUntil          time.Time // of the circuit breaker; zero while the shard is healthy
	openSince          time.Time // when the breaker opened, if no pipeline has succeeded since

	log throttle.Log

	socketsMu sync.Mutex
	sockets   []socket
}

// do runs each command on the shard of its key. Each failed call has an err. One of them
// is returned, which wraps quota.ErrNotApplied only if all of them do.
func (s *Store) do(ctx context.Context, calls ...*call) (err error) {
	span := trace.Start(ctx, "redis")
	defer span.End()
	var missing sync.WaitGroup
	missing.Add(len(calls))
	now := time.Now()
	for _, c := range calls {
		c.missing, c.since, c.shard = &missing, now, s.shardOf(ctx, c.key)
		c.shard.add(c)
	}
	missing.Wait()
	for _, c := range calls {
		if c.err != nil && (err == nil || errors.Is(err, quota.ErrNotApplied)) {
			err = c.err
		}
	}
	if err != nil {
		span.SetStatus(codes.Error, err.Error())
	}
	return err
}

func (s *Store) shardOf(ctx context.Context, key string) *shard {
	addr := ""
	if s.known.Load() {
		if node, err := s.client.MasterForKey(ctx, key); err == nil {
			addr = node.Options().Addr
		}
	}
	return s.shard(addr)
}

func (s *Store) shard(addr string) *shard {
	s.mu.Lock()
	defer s.mu.Unlock()
	sh := s.shards[addr]
	if sh == nil {
		sh = &shard{store: s, addr: addr}
		s.shards[addr] = sh
	}
	return sh
}

func (s *shard) add(c *call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if busy := s.underWay != nil; !s.openUntil.IsZero() && !(c.patient && busy) {
		if c.since.Before(s.openUntil) {
			c.end(errBreakerOpen)
			return
		}
		s.openUntil = c.since.Add(probeEvery)
	}
	if c.rides && s.openUntil.IsZero() {
		s.addRiderLocked(c)
		return
	}
	s.waiting = append(s.waiting, c)
	s.startLocked()
}

func (s *shard) startLocked() {
	if s.underWay == nil {
		s.underWay = &pipeline{}
		s.store.work.Go(s.serve)
	}
}

// serve sends what waits until nothing does, or another goroutine has taken over.
func (s *shard) serve() {
	for p := s.next(); p != nil; p = s.next() {
		again, err := s.send(p.calls)
		if !s.finish(p, again, err) {
			return
		}
		for _, c := range p.calls { // now, so that a caller with a reply finds the breaker closed
			if c.leaves(s) {
				c.shard = c.movedTo
				c.shard.add(c)
			} else if !slices.Contains(again, c) {
				c.end(c.outcome())
			}
		}
	}
}

// finish takes note of the end of a pipeline. It reports false if the shard had abandoned it.
func (s *shard) finish(p *pipeline, again []*call, failure error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.finished != nil {
		close(p.finished)
	}
	if s.underWay != p {
		return false
	}
	s.underWay, s.waiting = &pipeline{}, append(s.waiting, again...)
	s.setHealthLocked(failure)
	return true
}

func (s *shard) setHealthLocked(failure error) {
	failed := failure != nil
	if failed {
		s.openBreakerLocked(probeEvery)
	} else {
		s.openUntil, s.openSince = time.Time{}, time.Time{}
	}
	if failed && !s.failed {
		slog.Warn("redis is unavailable", "shard", s.addr, "error", failure)
	} else if s.failed && !failed {
		slog.Info("redis has recovered", "shard", s.addr)
	}
	s.failed = failed
}

// abandon goes on without a pipeline that has had no reply for pipelineTimeout. Its goroutine waits on.
func (s *shard) abandon() {
	defer background.Recover()
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.underWay
	if p == nil || len(p.servers) == 0 || time.Since(p.sentAt) < pipelineTimeout {
		return
	}
	for _, c := range p.calls {
		c.end(p.timeout())
	}
	s.underWay = &pipeline{}
	s.setHealthLocked(errTimeout)
	s.store.client.ReloadState(context.Background()) // in the background: a replica may have taken over
	s.store.work.Go(s.serve)
}

// next takes the calls for one pipeline, without those whose callers are gone. It returns nil if there are none.
func (s *shard) next() *pipeline {
	runtime.Gosched() // who is about to ask comes along
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.underWay
	if len(s.waiting) > 0 && len(s.riders) > 0 {
		s.boardRidersLocked(maxRiders)
	}
	for len(p.calls) < maxPipeline && len(s.waiting) > 0 {
		if c := s.waiting[0]; !c.ended.Load() {
			c.pipeline, p.calls = p, append(p.calls, c)
		}
		s.waiting = s.waiting[1:]
	}
	if len(p.calls) == 0 {
		s.underWay = nil
		return nil
	}
	p.discovering = !s.store.known.Load()
	if s.look == nil {
		s.look, s.giveUp = time.AfterFunc(s.store.deadline/maxLooks, s.listen), time.AfterFunc(pipelineTimeout, s.abandon)
	}
	s.look.Reset(s.store.deadline / maxLooks)
	return p
}

// listen looks whether Redis is what a pipeline waits for. A busy node may need longer by itself.
func (s *shard) listen() {
	defer background.Recover()
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.underWay
	if p == nil || len(p.calls) == 0 {
		return
	}
	p.looks++
	if !p.discovering && !slices.ContainsFunc(p.servers, func(server *shard) bool { return !server.unread() }) {
		p.looks = 0
	}
	if p.looks < maxLooks+len(p.calls)/eachLook {
		s.look.Reset(s.store.deadline / maxLooks)
		return
	}
	s.openBreakerLocked(time.Hour)       // until the pipeline ends or is abandoned
	timeOut(s.waiting, errQueuedTimeout) // next drops them
	timeOut(p.calls, p.timeout())
}

func (s *shard) openBreakerLocked(d time.Duration) {
	s.openUntil = time.Now().Add(d)
	if s.openSince.IsZero() {
		s.openSince = time.Now()
	}
}

// downFor returns for how long the circuit breaker has been open.
func (s *shard) downFor() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.openSince.IsZero() {
		return 0
	}
	return time.Since(s.openSince)
}

func timeOut(calls []*call, err error) {
	for _, c := range calls {
		if !c.patient {
			c.end(err)
		}
	}
}

// send runs calls as one pipeline. It returns the calls to retry, which Redis did not
// run, and an error if the shard as a whole failed.
func (s *shard) send(calls []*call) (again []*call, failure error) {
	ctx, store := context.Background(), s.store
	pipe := store.client.Pipeline()
	for _, c := range calls {
		_ = pipe.Process(ctx, c) // cannot fail: it only queues
	}
	start := time.Now()
	_, _ = pipe.Exec(ctx) // each command has its own error
	store.metrics.commands.Add(float64(len(calls)))
	store.metrics.seconds.Observe(time.Since(start).Seconds())

	var served, demoted bool
	for _, c := range calls {
		switch err := c.Err(); {
		case c.leaves(s):
		case err == nil, errors.Is(err, redis.Nil):
			served = true
		case redis.HasErrorPrefix(err, "NOSCRIPT"):
			args := slices.Clone(c.Args())
			args[0], args[1] = "eval", sources[args[1]] // runs it and loads it
			c.Cmd = redis.NewCmd(ctx, args...)
			again = append(again, c)
		case redis.IsTryAgainError(err) && c.divisible && time.Since(c.since) >= min(awaitMigration, store.deadline):
			served = true
		case redis.IsTryAgainError(err) && time.Since(c.since) < store.deadline: // its slot is migrating
			again = append(again, c)
		case c.failedByKey():
			served = true
			s.reportKeyError(ctx, c)
		case redis.IsReadOnlyError(err) && c.sentTo != nil:
			// The address now leads to a new primary, but open connections still lead to the old one.
			c.sentTo.disconnect()
			failure, demoted = err, true
		default:
			failure = err
		}
	}
	// A replica serves the calls that write nothing, which does not make it healthy.
	if failure == nil || served && !demoted {
		store.known.Store(true)
		return again, nil
	}
	store.client.ReloadState(ctx) // in the background: a replica may have taken over
	return again, failure
}

func (s *shard) reportKeyError(ctx context.Context, c *call) {
	s.store.metrics.keyErrors.Inc()
	s.log.Warn(ctx, "redis rejected a command", "shard", c.sentTo.addr, "key", c.key, "error", c.Err())
}
