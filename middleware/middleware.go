// Package middleware rate limits a Go service with Weir. Call New, then use HTTP (also
// for Connect), or Unary and Stream for grpc-go. See docs/guides/go-services.md.
//
// Put a store of idempotency keys before it, so that a replay costs the client nothing.
package middleware

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"github.com/failsafe-go/failsafe-go/circuitbreaker"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/base/throttle"
	"github.com/weirhq/weir/quota"
)

// timeout of a check, which may borrow from another region, and that takes up to
// 300 ms. With a shorter one, the node would overdraw or deny before the deadline. A stream
// sends no deadline, so there they would time out and pass uncounted.
const timeout = 400 * time.Millisecond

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
	config  Config
	breaker circuitbreaker.CircuitBreaker[any]
	window  window
	log     throttle.Log

	shed, failed atomic.Int64
}

// New returns a limiter.
func New(c Config) *Limiter {
	return &Limiter{
		config: c, window: window{size: firstWindow},
		breaker: circuitbreaker.NewBuilder[any]().WithFailureThreshold(5).WithSuccessThreshold(1).WithDelay(200 * time.Millisecond).Build(),
	}
}

// Stats counts the checks that got no decision. Their requests passed uncounted, unless Config.Closed selected them.
type Stats struct {
	// Shed checks were not sent because too many were in flight, or were refused by an overloaded node.
	Shed int64
	// Failed checks ended in a timeout or another error, or met the open circuit breaker.
	Failed int64
}

// Stats returns the counts since New, for the service's own metrics.
func (l *Limiter) Stats() Stats { return Stats{Shed: l.shed.Load(), Failed: l.failed.Load()} }

// ErrOverloaded says that a node is asked more than it answers.
var ErrOverloaded = errors.New("the rate limiter is overloaded")

// Check asks the node. It fails at once when more checks are under way than the node
// answers, and for a moment after five in a row had no answer.
//
// The deadline of ctx applies, and a short one lets a bucket overdraw. If a client can set it,
// as with grpc-timeout, pass context.WithoutCancel(ctx). The handlers and interceptors do so.
func (l *Limiter) Check(ctx context.Context, req *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	if !l.window.enter() {
		l.shed.Add(1)
		l.log.Warn(ctx, "shedding rate limit checks because too many are in flight", "shed", l.shed.Load())
		return nil, ErrOverloaded
	}
	sent, result := time.Now(), answered
	defer func() { l.window.leave(sent, result) }()
	if !l.breaker.TryAcquirePermit() {
		l.failed.Add(1)
		return nil, circuitbreaker.ErrOpen
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	res, err := l.config.Node.Check(limited, req)
	switch {
	case connect.CodeOf(err) == connect.CodeResourceExhausted, errors.Is(err, ErrOverloaded):
		l.shed.Add(1)
		l.log.Warn(ctx, "the rate limiter is overloaded and sheds checks", "shed", l.shed.Load(), "error", err)
		l.breaker.RecordSuccess()
		if result = overloaded; !errors.Is(err, ErrOverloaded) {
			err = ErrOverloaded
		}
	case err == nil, ctx.Err() != nil, invalid(err): // a client that hung up, or sent nonsense, says nothing about the node
		l.breaker.RecordSuccess()
	default:
		l.failed.Add(1)
		l.log.Warn(ctx, "rate limit check failed", "error", err)
		if result = unanswered; !l.breaker.IsOpen() {
			l.breaker.RecordFailure()
		}
	}
	return res, err
}

// invalid reports that the node refused the check itself, over the network or in process.
func invalid(err error) bool {
	return connect.CodeOf(err) == connect.CodeInvalidArgument || errors.Is(err, quota.ErrInvalid)
}
