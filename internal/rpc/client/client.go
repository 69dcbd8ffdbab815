// Package client takes a request from its check to its end. Package middleware puts HTTP and gRPC
// in front of it, and weir proxy uses that.
//
//  1. Client.Admit waits for the check's turn in the backlog (package backlog).
//  2. It sends the check (package nodes), and waits for the answer.
//  3. If the check lost against a request that was just ending, it sends it once more (second_check.go).
//  4. The Request renews its slots while the handler runs (request.go), and may reserve further costs (extend.go).
//  5. Request.End puts one message with the slots and the answer (answer.go) into a queue (package finishes).
package client

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/throttle"
	"github.com/weirhq/weir/internal/model/finish"
	"github.com/weirhq/weir/internal/rpc/client/backlog"
	"github.com/weirhq/weir/internal/rpc/client/finishes"
	"github.com/weirhq/weir/internal/rpc/client/nodes"
	"github.com/weirhq/weir/quota"
)

// DefaultTimeout is how long an incoming request waits for the answer to its check.
const DefaultTimeout = 2 * time.Second

// directWait is the part of its time that a call of Check may spend in the backlog. The rest covers a borrow.
const directWait = nodes.CheckTime / 4

// maxRenewals run at a time. Streams that began together would otherwise open a connection each.
const maxRenewals = 512

// Node is a middleware.Node.
type Node interface {
	nodes.Checker
	finish.Node
}

// Stats has the fields of middleware.Stats, which documents them.
type Stats struct{ Shed, Failed, Refused, Lost int64 }

// Client is safe for concurrent use.
type Client struct {
	node    Node
	timeout time.Duration
	// requiresKnownKey is that of a Proxy.
	requiresKnownKey bool

	backlog  *backlog.Backlog
	finishes *finishes.Queue
	renewals chan struct{}

	lateSlots   lateSlots
	lateRefunds lateRefunds

	log                   throttle.Log
	shed, failed, refused atomic.Int64
}

// New returns a client of a node. finisher is nil for a node that has no Finish.
func New(node Node, finisher finishes.Finisher, timeout time.Duration) *Client {
	c := &Client{node: node, timeout: timeout, renewals: make(chan struct{}, maxRenewals)}
	c.finishes = finishes.New(node, finisher, func() bool { return c.backlog.Busy() })
	c.backlog = backlog.New(timeout, c.finishes.Behind)
	return c
}

// Proxy is the handler that weir proxy gives to the middleware. It calls Request.Answered itself.
type Proxy interface {
	// Unbilled counts a request that stays unbilled. It must not block.
	Unbilled(finishes.Cause)
	// RequiresKnownKey reports whether its checks set require_known_key.
	RequiresKnownKey() bool
}

// ServeProxy makes the client keep the requests that are served without a decision. It must precede the first check.
func (c *Client) ServeProxy(p Proxy) {
	c.finishes.ServeProxy(p.Unbilled)
	c.requiresKnownKey = p.RequiresKnownKey()
}

// Stats returns the counts since New.
func (c *Client) Stats() Stats {
	return Stats{Shed: c.shed.Load(), Failed: c.failed.Load(), Refused: c.refused.Load(), Lost: c.finishes.Lost()}
}

// Flush waits until a node has taken the ends of all requests, or ctx ends.
func (c *Client) Flush(ctx context.Context) error { return c.finishes.Flush(ctx) }

// Admit checks an incoming request. The caller must end the result, also after an error.
// An error other than backlog.ErrRefused or nodes.Invalid says that no node has decided.
func (c *Client) Admit(ctx context.Context, check *weirv1.CheckRequest) (*Request, error) {
	// A caller who hangs up must not cancel the check: only the answer says whether it took a slot.
	// Nor may its deadline apply, since a short one earns overdrafts.
	ctx = context.WithoutCancel(ctx)
	check.RequireKnownKey = c.requiresKnownKey

	ending := c.markEnding(check)
	r, err := c.checkInTurn(ctx, check)
	if r.Response != nil && !r.Response.GetAllowed() && c.awaitEnding(ending, r.Response) {
		return c.checkAgain(ctx, r), nil
	}
	return r, err
}

func (c *Client) checkInTurn(ctx context.Context, check *weirv1.CheckRequest) (*Request, error) {
	res, uncharged, err := c.ask(ctx, check)
	if err != nil {
		return c.undecided(ctx, check, uncharged), err
	}
	return c.Track(ctx, check, res), nil
}

// ask has no timeout for the wait in the backlog, or a caller could pass unchecked by sending enough.
// After an error, uncharged says that no node can have charged the check.
func (c *Client) ask(ctx context.Context, check *weirv1.CheckRequest) (res *weirv1.CheckResponse, uncharged bool, err error) {
	if err := c.backlog.Enter(ctx, callerOf(check)); err != nil {
		c.countUnsent(ctx, err)
		return nil, true, err
	}

	res, err = c.send(ctx, check, func() (*weirv1.CheckResponse, error) { return nodes.Check(ctx, c.node, check, c.timeout) })
	return res, err != nil && (errors.Is(err, backlog.ErrOverloaded) || nodes.Uncharged(err)), err
}

func (c *Client) undecided(ctx context.Context, check *weirv1.CheckRequest, uncharged bool) *Request {
	r := c.Track(ctx, check, nil)
	r.undecidedAt = time.Now()
	r.uncharged = uncharged
	if !uncharged {
		r.slots = maybeHeld
	}
	return r
}

// Check is middleware.Limiter.Check.
func (c *Client) Check(ctx context.Context, check *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	end := time.Now().Add(nodes.CheckTime)

	waiting, cancel := context.WithTimeoutCause(ctx, directWait, backlog.ErrOverloaded)
	err := c.backlog.Enter(waiting, callerOf(check))
	cancel()
	if errors.Is(err, backlog.ErrRefused) {
		err = backlog.ErrOverloaded
	}
	if err != nil {
		c.countUnsent(ctx, err)
		return nil, err
	}

	return c.send(ctx, check, func() (*weirv1.CheckResponse, error) { return nodes.CheckAlone(ctx, c.node, check, end) })
}

func callerOf(check *weirv1.CheckRequest) backlog.Caller {
	return backlog.Caller{Address: check.GetAttributes()["ip"], Key: check.GetAttributes()["apiKey"]}
}

func (c *Client) countUnsent(ctx context.Context, cause error) {
	switch {
	case errors.Is(cause, backlog.ErrRefused):
		c.refused.Add(1)
	case errors.Is(cause, backlog.ErrOverloaded):
		c.log.Warn(ctx, "too many checks are waiting for the rate limiter; add nodes", "shed", c.shed.Add(1))
	case errors.Is(cause, backlog.ErrOpen):
		c.failed.Add(1)
	}
}

// send makes a call that has a place in flight, and frees the place.
func (c *Client) send(ctx context.Context, check *weirv1.CheckRequest, call func() (*weirv1.CheckResponse, error)) (*weirv1.CheckResponse, error) {
	outcome := backlog.Answered
	defer func() { c.backlog.Leave(callerOf(check), outcome) }()

	res, err := call()
	switch {
	case err == nil:
		if !res.GetAllowed() {
			outcome = backlog.Denied
		}
	case connect.CodeOf(err) == connect.CodeResourceExhausted, errors.Is(err, backlog.ErrOverloaded), errors.Is(err, quota.ErrOverloaded):
		c.log.Warn(ctx, "the rate limiter is overloaded and sheds checks", "shed", c.shed.Add(1), "error", err)
		outcome = backlog.Overloaded
		if !errors.Is(err, backlog.ErrOverloaded) {
			err = backlog.ErrOverloaded
		}
	case ctx.Err() != nil, nodes.Invalid(err): // a caller that gave up, or sent nonsense, says nothing about the node
	default:
		c.failed.Add(1)
		c.log.Warn(ctx, "rate limit check failed", "error", err)
		outcome = backlog.Failed
		if connect.CodeOf(err) == connect.CodeDeadlineExceeded || errors.Is(err, context.DeadlineExceeded) {
			outcome = backlog.TimedOut
		}
	}
	return res, err
}
