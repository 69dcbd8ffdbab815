package middleware_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/test/testenv/simtime"
	"github.com/weirhq/weir/middleware"
)

// busyNode answers 1,000 checks a second, in the order of their arrival.
type busyNode struct {
	middleware.Node
	turn chan struct{}
}

func (n busyNode) Check(ctx context.Context, r *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	n.turn <- struct{}{}
	time.Sleep(time.Millisecond)
	<-n.turn
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return n.Node.Check(ctx, r)
}

// busyLimiter admits 30 requests to /limited, and all others.
func busyLimiter(t *testing.T) *middleware.Limiter {
	t.Helper()
	n := nodeWith(t, `policies: [{ id: limited, match: { route: /limited }, limit: 30/day, onStoreFailure: local }]`)
	return middleware.New(middleware.Config{Node: busyNode{n, make(chan struct{}, 1)}})
}

func sentBy(address, key int) func(*http.Request) {
	return func(r *http.Request) {
		r.RemoteAddr = fmt.Sprintf("10.0.%d.%d:1", address/256, address%256)
		r.Header.Set("X-Api-Key", strconv.Itoa(key))
	}
}

// offer starts n calls at an interval, and counts their results.
func offer[T comparable](n int, interval time.Duration, call func(i int) T) (results map[T]int, slowest time.Duration) {
	results = map[T]int{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for i := range n {
		time.Sleep(interval)
		all.Go(func() {
			began := time.Now()
			result := call(i)
			mu.Lock()
			defer mu.Unlock()
			results[result]++
			slowest = max(slowest, time.Since(began))
		})
	}
	all.Wait()
	return results, slowest
}

func TestAFloodNeitherPassesNorHoldsUpOthers(t *testing.T) {
	for name, c := range map[string]struct{ keys, othersAddress int }{"one key behind a proxy": {1, 0}, "invented keys": {6000, 1}} {
		simtime.Test(t, func(t *testing.T) {
			l := busyLimiter(t)
			var others sync.WaitGroup
			others.Go(func() {
				statuses, slowest := offer(100, 5*time.Millisecond, func(i int) int { return get(l.HTTP(ok), "/", sentBy(c.othersAddress, -1-i)).Code })
				assert.Equal(t, map[int]int{204: 100}, statuses, name)
				assert.Less(t, slowest, 270*time.Millisecond, "%s: others wait only for the checks in flight", name)
			})
			statuses, _ := offer(6000, 50*time.Microsecond, func(i int) int { return get(l.HTTP(ok), "/limited", sentBy(0, i%c.keys)).Code })
			others.Wait()
			assert.Equal(t, 30, statuses[204], name)
			assert.InDelta(t, 6000+60-300-256-5000, statuses[503], 5, "%s: all that is not answered, in flight or waiting after 300 ms", name)
			assert.Equal(t, middleware.Stats{Refused: int64(statuses[503])}, l.Stats(), name)
		})
	}
}

func TestAFloodOfGRPCCallsDoesNotPass(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		l := busyLimiter(t)
		results, _ := offer(1000, 0, func(i int) codes.Code {
			if i%2 == 0 {
				return status.Code(unary(t.Context(), l, func(context.Context) error { return nil }))
			}
			return status.Code(streaming(t.Context(), l, func(context.Context) error { return nil }))
		})
		assert.Equal(t, map[codes.Code]int{codes.OK: 30, codes.ResourceExhausted: 970}, results)
	})
}

func TestAnHonestBurstIsNeverRefused(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		l := busyLimiter(t)
		logged := logOf(func() { assert.Equal(t, 256+5000+7, burst(l, 256+5000+7)) })
		assert.Equal(t, 1, strings.Count(logged, "too many checks are waiting"))
		assert.Equal(t, middleware.Stats{Shed: 7}, l.Stats(), "all that fit into the backlog are checked")
	})
}

func TestThreeTimesTheCapacity(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		l := busyLimiter(t)
		statuses, slowest := offer(3000, time.Second/3000, func(i int) int { return get(l.HTTP(ok), "/", sentBy(i, i)).Code })
		assert.Equal(t, map[int]int{204: 3000}, statuses)
		assert.LessOrEqual(t, slowest, (400+256)*time.Millisecond)
		assert.InDelta(t, 3000-1000-400-256, l.Stats().Shed, 5, "the node decides at its full rate")

		errs, slowest := offer(3000, time.Second/3000, func(int) error {
			_, err := l.Check(t.Context(), &weirv1.CheckRequest{})
			return err
		})
		assert.InDelta(t, 1000+100+256, errs[nil], 5)
		assert.Equal(t, 3000-errs[nil], errs[middleware.ErrOverloaded])
		assert.Less(t, slowest, 400*time.Millisecond, "direct calls have a total timeout")
		assert.Zero(t, l.Stats().Failed)
	})
}

// slowNode answers 1,000 checks a second. When many wait it refuses, which takes half as long.
type slowNode struct {
	middleware.Node
	waiting atomic.Int64
	turn    chan struct{}
}

func (n *slowNode) Check(ctx context.Context, _ *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	tooMany := n.waiting.Add(1) > 100
	n.turn <- struct{}{}
	defer func() { <-n.turn }()
	time.Sleep(time.Millisecond / 2)
	if tooMany {
		n.waiting.Add(-1)
		return nil, connect.NewError(connect.CodeResourceExhausted, errors.New("overloaded"))
	}
	time.Sleep(time.Millisecond / 2)
	n.waiting.Add(-1)
	return &weirv1.CheckResponse{}, ctx.Err()
}

// Services that ask a node for three times what it can do get what it can do.
func TestANodeIsNotAskedTooMuch(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		node := &slowNode{turn: make(chan struct{}, 1)}
		var services [4]*middleware.Limiter
		for i := range services {
			services[i] = middleware.New(middleware.Config{Node: node})
		}
		errs, _ := offer(60_000, time.Second/3000, func(i int) error {
			_, err := services[i%len(services)].Check(t.Context(), &weirv1.CheckRequest{})
			return err
		})
		assert.Greater(t, errs[nil], 18_000)
		assert.Greater(t, errs[middleware.ErrOverloaded], 36_000)
	})
}

func TestAHungNodeCostsABacklogOneTimeout(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n := &troubledNode{fault: hang}
		l := middleware.New(middleware.Config{Node: n})
		statuses, slowest := offer(1000, 100*time.Microsecond, func(int) int { return get(l.HTTP(ok), "/").Code })
		assert.Equal(t, map[int]int{204: 1000}, statuses)
		assert.Equal(t, 400*time.Millisecond, slowest)
		assert.Equal(t, middleware.Stats{Failed: 1000}, l.Stats())

		time.Sleep(time.Second)
		n.fault = nil
		assert.Zero(t, burst(l, 1))
		_, slowest = offer(256, 0, func(int) int { return get(l.HTTP(ok), "/").Code })
		assert.Equal(t, time.Millisecond, slowest, "every place is free again")
	})
}

func TestNoBurstPassesBesideATrialCheck(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n := &troubledNode{fault: hang}
		l := middleware.New(middleware.Config{Node: n})
		assert.Equal(t, 10, burst(l, 10))

		waited, _ := offer(300, 10*time.Millisecond, func(int) bool {
			_, err := l.Check(t.Context(), &weirv1.CheckRequest{})
			return errors.Is(err, context.DeadlineExceeded)
		})
		assert.Equal(t, 5, waited[true], "under steady traffic, only trial checks wait for a hung node")

		n.fault = nil
		time.Sleep(10 * time.Second)
		assert.Zero(t, burst(l, 100))
	})
}

// troubledNode denies each check after 1 ms, unless it has a fault.
type troubledNode struct {
	fault    func(context.Context) error
	releases atomic.Int64
}

func (n *troubledNode) Check(ctx context.Context, _ *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	if time.Sleep(time.Millisecond); n.fault != nil {
		return nil, n.fault(ctx)
	}
	return &weirv1.CheckResponse{}, nil
}

func (n *troubledNode) Release(ctx context.Context, _ *weirv1.ReleaseRequest) (*weirv1.ReleaseResponse, error) {
	n.releases.Add(1)
	return nil, hang(ctx)
}

func hang(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

// burst sends n requests at once, and returns how many passed.
func burst(l *middleware.Limiter, n int) int {
	statuses, _ := offer(n, 0, func(int) int { return get(l.HTTP(ok), "/").Code })
	return statuses[204]
}

func TestASlowCheckCostsOneTimeoutAndNothingLater(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n := &troubledNode{fault: hang}
		began := time.Now()
		l := middleware.New(middleware.Config{Node: n})
		assert.Equal(t, 1, burst(l, 1))
		assert.Equal(t, 400*time.Millisecond, time.Since(began))
		n.fault = nil
		assert.Zero(t, burst(l, 256))
		time.Sleep(5 * time.Second)
		assert.Zero(t, burst(l, 100))
		assert.EqualValues(t, 1, n.releases.Load())
		assert.Equal(t, middleware.Stats{Failed: 1}, l.Stats())
	})
}

// logOf returns what a function logs.
func logOf(f func()) string {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	f()
	log.SetOutput(io.Discard) // waits for any write in progress
	return logged.String()
}

func TestSheddingIsReportedAndEndsWithTheOverload(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n := &troubledNode{fault: func(context.Context) error { return connect.NewError(connect.CodeResourceExhausted, nil) }}
		l := middleware.New(middleware.Config{Node: n})
		assert.Equal(t, 1, strings.Count(logOf(func() { burst(l, 20) }), "is overloaded"))
		n.fault = nil
		assert.Zero(t, burst(l, 300))
		assert.Equal(t, middleware.Stats{Shed: 20}, l.Stats())
	})
}
