package middleware

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"

	"connectrpc.com/connect"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/protobuf/proto"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/base/background"
)

// These bounds keep a batch well within what a node accepts.
const (
	maxBatchChecks       = 128
	maxBatchedCheckBytes = maxMessageBytes / maxBatchChecks
)

// errSendAlone says that a check was not charged in a batch, and needs a call of its own.
var errSendAlone = errors.New("the check needs a call of its own")

// batchingClient is the client of DialNodes. It can send checks that arrive together as one short CheckStream,
// which has a deadline like a single call, and answers each check as soon as it is decided.
type batchingClient struct {
	weirv1connect.LimiterServiceClient
	streams *shortStreams

	mu      sync.Mutex
	pending []*batchedCheck
}

type batchedCheck struct {
	request *weirv1.CheckRequest
	// done is closed once response or err is set.
	done     chan struct{}
	response *weirv1.CheckResponse
	err      error
}

// checkTogether is Check for callers that all have the same timeout, and do not cancel.
func (b *batchingClient) checkTogether(ctx context.Context, r *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	if !batchable(ctx, r) {
		return b.Check(ctx, r)
	}
	c := &batchedCheck{request: r, done: make(chan struct{})}
	b.mu.Lock()
	b.pending = append(b.pending, c)
	first := len(b.pending) == 1
	b.mu.Unlock()
	if first {
		runtime.Gosched() // lets the requests that are ready to run join
		b.flush(ctx)
	}
	<-c.done
	if errors.Is(c.err, errSendAlone) {
		return b.Check(ctx, r)
	}
	return c.response, c.err
}

// batchable is false for a check that needs its own trace headers, or could fail a whole message.
func batchable(ctx context.Context, r *weirv1.CheckRequest) bool {
	if trace.SpanContextFromContext(ctx).IsSampled() {
		return false
	}
	encoded, err := proto.Marshal(r)
	return err == nil && len(encoded) <= maxBatchedCheckBytes
}

// flush sends the pending checks, with the deadline of ctx.
func (b *batchingClient) flush(ctx context.Context) {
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
		go b.send(ctx, checks)
	}
}

func (b *batchingClient) send(ctx context.Context, checks []*batchedCheck) {
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline) // outlives the first check
	defer cancel()
	message := &weirv1.CheckBatchRequest{}
	open := make(map[uint64]*batchedCheck, len(checks))
	for i, c := range checks {
		message.Checks = append(message.Checks, c.request)
		open[uint64(i)] = c
	}
	err := background.Try(func() error {
		return b.streams.client.call(ctx, message, func(r *weirv1.CheckResult) {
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
	close(c.done)
}
