// Package middleware rate limits a Go service with Weir. Call New, then use HTTP (also
// for Connect), or Unary and Stream for grpc-go. See docs/guides/go-services.md.
//
// Put a store of idempotency keys before it, so that a replay costs the client nothing.
package middleware

import (
	"context"
	"errors"
	"net/http"
	"time"

	"connectrpc.com/connect"
	"github.com/failsafe-go/failsafe-go/circuitbreaker"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/throttle"
	"github.com/weirhq/weir/quota"
)

// timeout of a check, which may borrow from another region, and that takes up to
// 300 ms. With a shorter one, bursts beyond the own region's part pass uncounted.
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
}

// New returns a limiter.
func New(c Config) *Limiter {
	return &Limiter{
		config: c, window: window{size: firstWindow},
		breaker: circuitbreaker.NewBuilder[any]().WithFailureThreshold(5).WithSuccessThreshold(1).WithDelay(200 * time.Millisecond).Build(),
	}
}

// ErrOverloaded says that a node is asked more than it answers.
var ErrOverloaded = errors.New("the rate limiter is overloaded")

// Check asks the node. It fails at once when more checks are under way than the node
// answers, and for a moment after five in a row had no answer.
func (l *Limiter) Check(ctx context.Context, req *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	if !l.window.enter() {
		return nil, ErrOverloaded
	}
	sent, answered := time.Now(), true
	defer func() { l.window.leave(sent, answered) }()
	if !l.breaker.TryAcquirePermit() {
		return nil, circuitbreaker.ErrOpen
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	res, err := l.config.Node.Check(limited, req)
	// That a client hung up, or sent nonsense, says nothing about the node.
	answered = err == nil || ctx.Err() != nil || invalid(err)
	if connect.CodeOf(err) == connect.CodeResourceExhausted {
		err = ErrOverloaded
	}
	if answered || errors.Is(err, ErrOverloaded) {
		l.breaker.RecordSuccess()
	} else if !l.breaker.IsOpen() {
		l.breaker.RecordFailure()
		l.log.Warn(ctx, "rate limit check failed", "error", err)
	}
	return res, err
}

// invalid reports that the node refused the check itself, over the network or in process.
func invalid(err error) bool {
	return connect.CodeOf(err) == connect.CodeInvalidArgument || errors.Is(err, quota.ErrInvalid)
}
