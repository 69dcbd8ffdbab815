package lua

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"go.opentelemetry.io/otel/codes"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/throttle"
	"github.com/weirhq/weir/internal/base/trace"
	"github.com/weirhq/weir/quota"
)

const (
	// pipelineTimeout ends a pipeline that gets no reply. Its callers have timed out by then.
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

// call is one command.
type call struct {
	*redis.Cmd
	key   string
	shard *shard
	// sentTo is the server that the last attempt may have reached; nil if it certainly reached none.
	sentTo *shard
	// movedTo is the shard that has taken the call over after a redirect, or nil.
	movedTo *shard
	// patient calls give something back, and outlast a silence.
	patient bool
	// divisible calls have several keys, for each of which the caller can make a call of its own.
	divisible bool
	since     time.Time
	missing   *sync.WaitGroup // of all calls of one caller
	ended     atomic.Bool
	// err is why the call has no reply. It wraps quota.ErrUnavailable, and also
	// quota.ErrNotApplied if the call certainly changed nothing. A nil reply is no error.
	err error
}

func newCall(ctx context.Context, key string, args ...any) *call {
	return &call{Cmd: redis.NewCmd(ctx, args...), key: key}
}

// NoRetry keeps the client from sending a command again after a network error,
// when it may have charged already. Redirections of a cluster are followed.
func (*call) NoRetry() bool { return true }

// leaves reports whether another shard has taken the call over.
func (c *call) leaves(s *shard) bool { return c.movedTo != nil && c.movedTo != s }

// end tells the caller that the call has its answer, or why it has none. Only the first time counts.
func (c *call) end(err error) {
	if c.ended.Swap(true) {
		return
	}
	if err != nil {
		c.err = fmt.Errorf("redis: %w: %w", quota.ErrUnavailable, err)
	}
	c.missing.Done()
}

// shard sends the commands of one server, as one pipeline whatever came while
// the last one was under way: pipelines grow with the load, and no timer holds a
// command back.
//
// When Redis has a pipeline for longer than the store's deadline, or refuses it, the
// circuit breaker opens: calls fail at once until a probe succeeds.
type shard struct {
	store *Store
	addr  string

	mu          sync.Mutex
	waiting     []*call
	underWay    []*call       // the pipeline; nil when no goroutine sends what waits
	servers     []*shard      // that the pipeline waits for; others when keys have moved
	discovering bool          // the pipeline waits for the layout of the cluster
	finished    chan struct{} // of the pipeline, once its calls have timed out
	look        *time.Timer
	looks       int       // in a row that found Redis asked, and nothing from it
	openUntil   time.Time // of the circuit breaker; zero while the shard is healthy
	openSince   time.Time // when the breaker opened, if no pipeline has succeeded since

	failed bool // the last pipeline; only the goroutine in serve uses it
	log    throttle.Log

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
	s.waiting = append(s.waiting, c)
	if s.underWay == nil {
		s.underWay = []*call{}
		s.store.work.Go(s.serve)
	}
}

// serve sends what waits until nothing does.
func (s *shard) serve() {
	for calls := s.next(); calls != nil; calls = s.next() {
		again, err := s.send(calls)
		s.mu.Lock()
		s.waiting = append(s.waiting, again...)
		if err != nil {
			s.openBreakerLocked(probeEvery)
		} else {
			s.openUntil, s.openSince = time.Time{}, time.Time{}
		}
		s.mu.Unlock()
		for _, c := range calls { // now, so that a caller with a reply finds the breaker closed
			if c.leaves(s) {
				c.shard = c.movedTo
				c.shard.add(c)
			} else if !slices.Contains(again, c) {
				c.end(c.outcome())
			}
		}
		if failed := err != nil; failed && !s.failed {
			slog.Warn("redis is unavailable", "shard", s.addr, "error", err)
		} else if s.failed && !failed {
			slog.Info("redis has recovered", "shard", s.addr)
		}
		s.failed = err != nil
	}
}

// next takes the calls for one pipeline, without those whose callers are gone.
func (s *shard) next() []*call {
	runtime.Gosched() // who is about to ask comes along
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.finished != nil {
		close(s.finished)
		s.finished = nil
	}
	var calls []*call
	for len(calls) < maxPipeline && len(s.waiting) > 0 {
		if c := s.waiting[0]; !c.ended.Load() {
			calls = append(calls, c)
		}
		s.waiting = s.waiting[1:]
	}
	s.underWay, s.looks, s.discovering = calls, 0, !s.store.known.Load()
	if s.look == nil {
		s.look = time.AfterFunc(s.store.deadline/maxLooks, s.listen)
	}
	s.look.Reset(s.store.deadline / maxLooks)
	return calls
}

// listen looks whether Redis is what a pipeline waits for. A busy node may need longer by itself.
func (s *shard) listen() {
	defer background.Recover()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.underWay == nil {
		return
	}
	s.looks++
	if !s.discovering && !slices.ContainsFunc(s.servers, func(server *shard) bool { return !server.unread() }) {
		s.looks = 0
	}
	if s.looks < maxLooks+len(s.underWay)/eachLook {
		s.look.Reset(s.store.deadline / maxLooks)
		return
	}
	s.openBreakerLocked(time.Hour)       // until the pipeline ends: a new connection may hold it up for seconds
	timeOut(s.waiting, errQueuedTimeout) // next drops them
	if s.finished == nil {
		s.finished = make(chan struct{})
	}
	timeOut(s.underWay, &timeoutError{s.finished})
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
