// Package middleware rate limits a Go service with Weir. Call New, then use HTTP (also
// for Connect), or Unary and Stream for grpc-go. See docs/guides/go-services.md.
//
// Put a store of idempotency keys before it, so that a replay costs the client nothing.
package middleware

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"github.com/failsafe-go/failsafe-go/circuitbreaker"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/base/lazytimer"
	"github.com/weirhq/weir/internal/base/throttle"
	"github.com/weirhq/weir/quota"
)

// directWait is the part of its timeout that a call of Check may spend in the backlog. The rest covers a borrow.
const directWait = timeout / 4

// Node decides checks. Dial, DialNodes, DialStream and embedded.New return one.
// Theirs also have the methods Renew, Settle and Refund, which the Limiter uses where they exist.
type Node interface {
	Check(context.Context, *weirv1.CheckRequest) (*weirv1.CheckResponse, error)
	Release(context.Context, *weirv1.ReleaseRequest) (*weirv1.ReleaseResponse, error)
}

// Config configures a Limiter. Only Node is required.
//
// For a gRPC call, the functions that take a request get a POST without a body: the
// path is the full method name, and the headers are the metadata.
type Config struct {
	Node Node
	// Identify returns attributes such as user, tenant and plan from what authentication
	// left in the context. They are added to route, ip and apiKey (see headers.Request).
	Identify func(context.Context) map[string]string
	// Proxies lists the proxies in front of the service, whose X-Forwarded-For is trusted.
	Proxies headers.Proxies
	// Closed selects the requests to refuse when no node answers, such as logins. The others pass.
	Closed func(attributes map[string]string) bool
	// Legacy adds RateLimit-Limit, -Remaining and -Reset to the headers.
	Legacy bool

	// KeyHeader names the header that the service reads its API keys from. When it is
	// empty, a request is counted under both its X-Api-Key and its Authorization.
	KeyHeader string
	// Attributes returns attributes from the request, such as a login's username or a header
	// that a trusted gateway sets. Those of Identify take precedence.
	Attributes func(*http.Request) map[string]string
	// Cost returns what a request costs, or an estimate. Without it, each request costs 1.
	Cost func(*http.Request) Cost
	// Corrections puts each request's check into its context, so that handlers can call Settle and Refund.
	Corrections bool
	// TrustUnixSocket trusts the X-Forwarded-For of a peer on a Unix socket, which has no address to list in Proxies.
	TrustUnixSocket bool

	// Render writes the status and body of a refused HTTP request, in place of Problem.Write. The headers
	// RateLimit, Retry-After and Cache-Control are already set. Callers of gRPC and Connect get their protocol's error instead.
	Render func(http.ResponseWriter, *http.Request, headers.Problem)
	// Refund says what to give back when the handler of an incoming request has returned, unless that called Settle or Refund.
	// A panic before the response counts as 500, and Unary and Stream pass the HTTP equivalent of the gRPC code.
	// HTTP does not call it for WebSockets, gRPC and Connect streams, whose HTTP status hides their outcome.
	// Inside Echo and Gin, a handler that writes nothing leaves the status to the router.
	Refund func(r *http.Request, status int) Portion

	// Stage limits incoming requests by some of the policies only. Without it, all policies apply,
	// or those of StagePlan if the request has passed a limiter with StageAddress.
	Stage Stage
	// WrapWriter lets HTTP wrap a ResponseWriter of outer middleware, as it wraps that of net/http.
	// The wrapper frees slots before the response's last byte, and keeps the RateLimit headers
	// through a proxied 100 or 103. Handlers then reach the outer type only through Unwrap.
	// Setting Refund implies it.
	WrapWriter bool
}

// Cost is what a request is charged.
type Cost struct {
	// Plain is charged to policies without a unit. Nil means 1.
	Plain *int64
	// Units holds the costs for policies with a unit, such as "tokens".
	Units map[string]int64
}

// Limiter asks a node about requests. Safe for concurrent use.
type Limiter struct {
	config Config
	// misconfigured is the result of Config.Validate.
	misconfigured error

	breaker breaker
	backlog backlog
	log     throttle.Log

	lateSlots   lateSlots
	lateRefunds lateRefunds
	// routerAnswersLate is set once a status was sent after its handler had returned.
	routerAnswersLate atomic.Bool

	shed, failed, refused atomic.Int64
	mountedTwice          sync.Once
}

// New returns a limiter. If Config.Validate fails, New logs the cause, and the limiter refuses
// every incoming request.
func New(c Config) *Limiter {
	err := c.Validate()
	if err != nil {
		slog.Error("the rate limiter is misconfigured, and refuses all requests", "error", err)
	}
	return &Limiter{config: c, misconfigured: err, backlog: backlog{waiting: newTurns()}}
}

// Stats counts the checks that got no decision.
// The requests of shed and failed checks passed uncounted, unless Config.Closed selected them.
type Stats struct {
	// Shed checks were not sent because too many were waiting, or were refused by an overloaded node.
	Shed int64
	// Failed checks ended in a timeout or another error, or met the open circuit breaker.
	Failed int64
	// Refused requests got 503, because the backlog was full and their caller had just been denied.
	Refused int64
}

// Stats returns the counts since New, for the service's own metrics.
func (l *Limiter) Stats() Stats {
	return Stats{Shed: l.shed.Load(), Failed: l.failed.Load(), Refused: l.refused.Load()}
}

// ErrOverloaded says that a node is asked more than it answers.
var ErrOverloaded = errors.New("the rate limiter is overloaded")

// Check asks the node, and takes at most 400 ms. It fails with ErrOverloaded after 100 ms of waiting
// behind other checks, and at once for a moment after five in a row had no answer.
//
// The deadline of ctx applies, and a short one lets a bucket overdraw. If a client can set it,
// as with grpc-timeout, pass context.WithoutCancel(ctx). The handlers and interceptors do so.
func (l *Limiter) Check(ctx context.Context, req *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	deadline := time.Now().Add(timeout)
	waiting, cancel := context.WithTimeoutCause(ctx, directWait, ErrOverloaded)
	err := l.backlog.enter(waiting, callerOf(req))
	cancel()
	if errors.Is(err, errRefused) {
		err = ErrOverloaded
	}
	if err != nil {
		l.countUnsent(ctx, err)
		return nil, err
	}
	return l.send(ctx, req, func() (*weirv1.CheckResponse, error) { return checkAlone(ctx, l.config.Node, req, deadline) })
}

// checkInTurn is Check for an incoming request. The wait behind its caller's own checks
// has no timeout, or a caller could pass unchecked by sending enough.
func (l *Limiter) checkInTurn(ctx context.Context, req *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	if err := l.backlog.enter(ctx, callerOf(req)); err != nil {
		l.countUnsent(ctx, err)
		return nil, err
	}

	deadline := time.Now().Add(timeout)
	return l.send(ctx, req, func() (*weirv1.CheckResponse, error) {
		if client, ok := l.config.Node.(*batchingClient); ok {
			return client.checkTogether(ctx, req, deadline)
		}
		return checkAlone(ctx, l.config.Node, req, deadline)
	})
}

func callerOf(req *weirv1.CheckRequest) caller {
	return caller{address: req.GetAttributes()["ip"], key: req.GetAttributes()["apiKey"]}
}

func (l *Limiter) countUnsent(ctx context.Context, cause error) {
	switch {
	case errors.Is(cause, errRefused):
		l.refused.Add(1)
	case errors.Is(cause, ErrOverloaded):
		l.log.Warn(ctx, "too many checks are waiting for the rate limiter; add nodes", "shed", l.shed.Add(1))
	case errors.Is(cause, circuitbreaker.ErrOpen):
		l.failed.Add(1)
	}
}

func checkAlone(ctx context.Context, node Node, req *weirv1.CheckRequest, deadline time.Time) (*weirv1.CheckResponse, error) {
	ctx, cancel := lazytimer.WithDeadline(ctx, deadline)
	defer cancel()
	return node.Check(ctx, req)
}

// send makes a check that has a place in flight, and frees the place.
func (l *Limiter) send(ctx context.Context, req *weirv1.CheckRequest, check func() (*weirv1.CheckResponse, error)) (*weirv1.CheckResponse, error) {
	result := answered
	defer func() { l.backlog.leave(callerOf(req), result) }()
	if !l.breaker.allow() {
		result = breakerOpen
		l.failed.Add(1)
		return nil, circuitbreaker.ErrOpen
	}

	res, err := check()
	switch {
	case err == nil:
		l.breaker.succeeded()
		if !res.GetAllowed() {
			result = denied
		}
	case connect.CodeOf(err) == connect.CodeResourceExhausted, errors.Is(err, ErrOverloaded):
		l.log.Warn(ctx, "the rate limiter is overloaded and sheds checks", "shed", l.shed.Add(1), "error", err)
		l.breaker.succeeded()
		result = overloaded
		if !errors.Is(err, ErrOverloaded) {
			err = ErrOverloaded
		}
	case ctx.Err() != nil, invalid(err): // a client that hung up, or sent nonsense, says nothing about the node
		l.breaker.succeeded()
	default:
		l.failed.Add(1)
		l.log.Warn(ctx, "rate limit check failed", "error", err)
		result = l.breaker.failed()
	}
	return res, err
}

// invalid reports that the node refused the check itself, over the network or in process.
func invalid(err error) bool {
	return connect.CodeOf(err) == connect.CodeInvalidArgument || errors.Is(err, quota.ErrInvalid)
}
