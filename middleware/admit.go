package middleware

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/failsafe-go/failsafe-go/circuitbreaker"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/stage"
)

// admission is the outcome of one request's check.
type admission struct {
	node  Node
	check *weirv1.CheckRequest
	// res is nil if no node answered.
	res *weirv1.CheckResponse
	// refusal is nil if the request may pass.
	refusal *headers.Problem
	// release frees the request's concurrency slots. Call it when the request ends.
	release func()
	// freed is closed when the release has ended. It is nil unless an incoming request has slots.
	freed <-chan struct{}
	// corrected is set by a successful Settle or Refund.
	corrected atomic.Bool
	// outgoing says that RoundTripper made the check, so a Connect call in the context goes to an outside API.
	outgoing bool

	stage Stage
	// address is the request's earlier check of StageAddress, if it had one.
	address *admission
	// metadataPending says that a gRPC call has yet to get the headers of this check.
	metadataPending atomic.Bool
}

func (l *Limiter) admit(ctx context.Context, r *http.Request) *admission {
	a := &admission{node: l.config.Node, release: func() {}}
	if l.misconfigured != nil {
		a.refusal = new(headers.Unavailable("The rate limiter is misconfigured."))
		return a
	}

	var err error
	a.stage, a.address = l.stageOf(ctx)
	a.check, err = l.describe(ctx, r, a.stage)
	if err != nil {
		unmeasured(ctx)
		a.refusal = new(headers.Invalid(err.Error()))
		return a
	}
	// A client that hangs up must not cancel the check: only the answer says whether it took a slot.
	// Nor may its deadline apply, since a short one earns overdrafts.
	ctx = context.WithoutCancel(ctx)
	began := time.Now()
	err = l.decide(ctx, a)
	if !a.res.GetAllowed() || time.Since(began) > slow {
		unmeasured(ctx)
	}
	switch {
	case invalid(err):
		l.log.Warn(ctx, "the rate limiter refused a check as invalid", "error", err)
		a.refusal = new(headers.Invalid("The request's cost or attributes are outside the rate limiter's bounds."))
	case errors.Is(err, errRefused):
		a.refusal = new(headers.Unavailable("Too many requests from this client are waiting."))
	case err != nil:
		if !errors.Is(err, ErrOverloaded) && !errors.Is(err, circuitbreaker.ErrOpen) {
			// The check may have taken a slot. The response must not wait for a hung node a second time.
			a.release = func() { go background.Run(func() { l.release(ctx, a.check) }) }
		}
		if l.config.Closed != nil && l.config.Closed(a.check.GetAttributes()) {
			a.refusal = new(headers.Unavailable("The rate limiter cannot decide now."))
		}
	case a.res != nil && !a.res.GetAllowed():
		a.refusal = new(headers.Limited(a.res))
	case a.res.GetHolder() != "":
		a.release, a.freed = l.waitBriefly(l.hold(ctx, a.check, time.Duration(a.res.GetLeaseMs())*time.Millisecond))
	}
	return a
}

// describe builds the check for a request.
func (l *Limiter) describe(ctx context.Context, r *http.Request, s Stage) (*weirv1.CheckRequest, error) {
	c := &l.config
	request := headers.Request{Method: r.Method, URI: requestURI(r.URL), KeyHeader: c.KeyHeader, Known: map[string]string{}}
	if s != StageAddress {
		request.Header = r.Header
		c.addKnown(ctx, r, request.Known)
	}
	request.Client = c.client(r)

	attributes, err := request.Attributes()
	if err != nil {
		return nil, err
	}
	if s != "" {
		attributes[stage.Attribute] = string(s)
	}

	cost := c.cost(r)
	return &weirv1.CheckRequest{Attributes: attributes, Cost: cost.Plain, Costs: cost.Units, LegacyHeaders: c.Legacy, Holder: rand.Text()}, nil
}

// client returns the address to count a request by.
func (c *Config) client(r *http.Request) string {
	forwarded := r.Header.Values(forwardedFor)
	client := c.Proxies.Client(r.RemoteAddr, forwarded)
	if client != "" || !c.TrustUnixSocket {
		return client
	}
	chain := strings.Join(forwarded, ",")
	comma := strings.LastIndexByte(chain, ',')
	return c.Proxies.Client(strings.Trim(chain[comma+1:], " \t"), []string{chain[:max(comma, 0)]})
}

// requestURI returns the path as it was sent, unless a handler has changed it. RequestURI would escape \ and #.
func requestURI(u *url.URL) string {
	if path, err := url.PathUnescape(u.RawPath); u.RawPath != "" && err == nil && path == u.Path {
		return u.RawPath + "?" + u.RawQuery
	}
	return u.RequestURI()
}

// addKnown adds the attributes that the service supplies.
func (c *Config) addKnown(ctx context.Context, r *http.Request, known map[string]string) {
	if c.Attributes != nil {
		maps.Copy(known, c.Attributes(r))
	}
	if c.Identify != nil {
		maps.Copy(known, c.Identify(ctx))
	}
}

func (c *Config) cost(r *http.Request) Cost {
	if c.Cost == nil {
		return Cost{}
	}
	return c.Cost(r)
}
