package middleware

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"go.opentelemetry.io/otel/trace"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/base/background"
)

// These bounds keep a batch well within what a node accepts.
const (
	maxBatchChecks       = 128
	maxBatchedCheckBytes = maxMessageBytes / maxBatchChecks
)

// With busyChecks waiting for an answer, a batch gathers checks for up to maxGathering.
const (
	busyChecks   = 8
	maxGathering = time.Millisecond
)

// errSendAlone says that a check was not charged in a batch, and needs a call of its own.
var errSendAlone = errors.New("the check needs a call of its own")

// batchingClient is the client of DialNodes. It can send checks that arrive together as one short CheckStream,
// which has a deadline like a single call, and answers each check as soon as it is decided.
type batchingClient struct {
	weirv1connect.LimiterServiceClient
	streams *shortStreams

	// waiting counts the checks that are pending or in flight.
	waiting atomic.Int64

	mu      sync.Mutex
	pending []*batchedCheck
	// answered is closed when the first check of the latest batch has its answer.
	answered chan struct{}
}

type batchedCheck struct {
	encoded []byte
	// done is released once response or err is set.
	done     sync.WaitGroup
	response *weirv1.CheckResponse
	err      error
}

// checkTogether is Check for callers that all have the same timeout, and do not cancel.
func (b *batchingClient) checkTogether(ctx context.Context, r *weirv1.CheckRequest, deadline time.Time) (*weirv1.CheckResponse, error) {
	c := forBatch(ctx, r)
	if c == nil {
		return checkAlone(ctx, b, r, deadline)
	}
	b.waiting.Add(1)
	defer b.waiting.Add(-1)

	b.mu.Lock()
	b.pending = append(b.pending, c)
	first := len(b.pending) == 1
	previous := b.answered
	if first {
		b.answered = make(chan struct{})
		defer close(b.answered)
	}
	b.mu.Unlock()
	if first {
		b.gather(previous)
		b.flush(ctx, deadline)
	}

	c.done.Wait()
	if errors.Is(c.err, errSendAlone) {
		return checkAlone(ctx, b, r, deadline)
	}
	return c.response, c.err
}

// forBatch returns nil for a check that needs its own trace headers, or could fail a whole message.
func forBatch(ctx context.Context, r *weirv1.CheckRequest) *batchedCheck {
	if trace.SpanContextFromContext(ctx).IsSampled() {
		return nil
	}
	encoded, ok := encodeCheck(r)
	if !ok || len(encoded) > maxBatchedCheckBytes {
		return nil
	}

	c := &batchedCheck{encoded: encoded}
	c.done.Add(1)
	return c
}

// gather lets further checks join a batch. A stream costs both sides far more CPU than a check in it,
// so a busy client waits for the previous batch.
func (b *batchingClient) gather(previous <-chan struct{}) {
	if b.waiting.Load() >= busyChecks && b.streams.working.Load() {
		select {
		case <-previous:
		case <-time.After(maxGathering):
		}
	}
	runtime.Gosched() // lets the requests that are ready to run join
}

// flush sends the pending checks.
func (b *batchingClient) flush(ctx context.Context, deadline time.Time) {
	b.mu.Lock()
	pending := b.pending
	b.pending = nil
	b.mu.Unlock()
	if len(pending) == 1 || !b.streams.usable(ctx) {
		for _, c := range pending {
			c.finish(nil, errSendAlone)
		}
		return
	}
	for checks := range slices.Chunk(pending, maxBatchChecks) {
		go b.send(ctx, checks, deadline)
	}
}

func (b *batchingClient) send(ctx context.Context, checks []*batchedCheck, deadline time.Time) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	open := make(map[uint64]*batchedCheck, len(checks))
	for i, c := range checks {
		open[uint64(i)] = c
	}

	err := background.Try(func() error {
		return b.streams.client.call(ctx, batchOf(checks), func(r *weirv1.CheckResult) {
			if c := open[r.GetCheck()]; c != nil {
				delete(open, r.GetCheck())
				c.finish(r.GetResponse(), errorOf(r))
			}
		})
	})
	switch {
	case len(open) == 0:
		return
	case err == nil:
		err = errors.New("the node ended a stream without answering the check")
	case len(open) == len(checks) && connect.IsWireError(err) && refusesUncharged(connect.CodeOf(err)):
		err = errSendAlone
	}
	b.streams.suspend()
	for _, c := range open {
		c.finish(nil, err)
	}
}

func errorOf(r *weirv1.CheckResult) error {
	code := connect.Code(r.GetCode())
	switch {
	case r.GetError() == "":
		return nil
	case refusesUncharged(code):
		return errSendAlone
	}
	return connect.NewError(code, errors.New(r.GetError()))
}

// refusesUncharged reports a code that a node sends before it charges. A single call then finds another node, or the invalid check.
func refusesUncharged(code connect.Code) bool {
	return code == connect.CodeUnavailable || code == connect.CodeResourceExhausted || code == connect.CodeInvalidArgument
}

func (c *batchedCheck) finish(response *weirv1.CheckResponse, err error) {
	c.response = response
	c.err = err
	c.done.Done()
}
