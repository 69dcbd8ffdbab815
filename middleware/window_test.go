package middleware_test

import (
	"context"
	"errors"
	"io"
	"log"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/assert"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/test/testenv/simtime"
	"github.com/weirhq/weir/middleware"
)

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
	if time.Sleep(time.Millisecond / 2); tooMany {
		n.waiting.Add(-1)
		return nil, connect.NewError(connect.CodeResourceExhausted, errors.New("overloaded"))
	}
	time.Sleep(time.Millisecond / 2)
	n.waiting.Add(-1)
	return &weirv1.CheckResponse{}, ctx.Err()
}

// Services that ask a node for three times what it can do get what it can do, and hear of the rest at once.
func TestANodeIsNotAskedTooMuch(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		node := &slowNode{turn: make(chan struct{}, 1)}
		var services [4]*middleware.Limiter
		for i := range services {
			services[i] = middleware.New(middleware.Config{Node: node})
		}
		var answered, refused, late atomic.Int64
		var all sync.WaitGroup
		for range 60_000 { // in 20 s
			time.Sleep(time.Second / 3000)
			all.Go(func() {
				began := time.Now()
				_, err := services[rand.IntN(len(services))].Check(t.Context(), &weirv1.CheckRequest{})
				switch {
				case err == nil:
					answered.Add(1)
				case time.Since(began) > 0:
					late.Add(1)
				default:
					refused.Add(1)
				}
			})
		}
		all.Wait()
		t.Logf("%d answered, %d refused at once, %d later", answered.Load(), refused.Load(), late.Load())
		assert.Greater(t, answered.Load(), int64(18_000))
		assert.Greater(t, refused.Load(), int64(36_000))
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
	var passed atomic.Int64
	var all sync.WaitGroup
	for range n {
		all.Go(func() {
			if get(l.HTTP(ok), "/").Code == 204 {
				passed.Add(1)
			}
		})
	}
	all.Wait()
	return int(passed.Load())
}

func TestASlowCheckCostsOneTimeoutAndNothingLater(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		n, began := &troubledNode{fault: hang}, time.Now()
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

func TestSheddingIsReportedAndEndsWithTheOverload(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	simtime.Test(t, func(t *testing.T) {
		n := &troubledNode{fault: func(context.Context) error { return connect.NewError(connect.CodeResourceExhausted, nil) }}
		l := middleware.New(middleware.Config{Node: n})
		for range 20 {
			burst(l, 1)
		}
		n.fault = nil
		assert.Equal(t, 95, burst(l, 100), "five checks are still sent")
		assert.Equal(t, middleware.Stats{Shed: 20 + 95}, l.Stats())
		time.Sleep(2 * time.Second)
		assert.Equal(t, 300-256, burst(l, 300))
	})
	log.SetOutput(io.Discard) // waits for any write in progress
	assert.Equal(t, 1, strings.Count(logged.String(), "too many are in flight"))
	assert.Equal(t, 1, strings.Count(logged.String(), "is overloaded"))
}
