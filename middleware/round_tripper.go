package middleware

import (
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/rpc/callinfo"
)

// RoundTripper returns a transport that calls Acquire before it passes a request to next, or to
// http.DefaultTransport if next is nil. Concurrency slots are held until the response's body is closed.
//
// A request has the attributes host and route, those of Config.Attributes and Config.Identify, and
// the cost of Config.Cost. With Config.Corrections, pass the context of Response.Request to Settle or Refund.
func (l *Limiter) RoundTripper(next http.RoundTripper, maxWait time.Duration) http.RoundTripper {
	if next == nil {
		next = http.DefaultTransport
	}
	return &roundTripper{l, next, maxWait}
}

type roundTripper struct {
	limiter *Limiter
	next    http.RoundTripper
	maxWait time.Duration
}

func (t *roundTripper) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, config := r.Context(), &t.limiter.config
	attributes := map[string]string{"host": strings.ToLower(r.URL.Hostname()), "route": headers.Route(r.Method, r.URL.RequestURI())}
	config.addKnown(ctx, r, attributes)
	headers.Fit(attributes)

	// If the request is a Connect call, its headers are meant for the outside API and not for Weir.
	permit, err := t.limiter.Acquire(callinfo.Hide(ctx), attributes, config.cost(r), t.maxWait)
	if err != nil {
		if r.Body != nil {
			_ = r.Body.Close()
		}
		return nil, err
	}
	if config.Corrections {
		r = r.WithContext(permit.request.Attach(ctx))
	}
	res, err := t.next.RoundTrip(r)
	if err != nil || res.Body == nil || permit.Response().GetHolder() == "" {
		permit.Release()
		return res, err
	}
	body := releasingBody{res.Body, permit}
	if w, upgraded := res.Body.(io.Writer); upgraded {
		res.Body = upgradedBody{body, w}
	} else {
		res.Body = body
	}
	return res, nil
}

// CloseIdleConnections lets http.Client.CloseIdleConnections reach the wrapped transport.
func (t *roundTripper) CloseIdleConnections() {
	(&http.Client{Transport: t.next}).CloseIdleConnections()
}

type releasingBody struct {
	io.ReadCloser
	permit *Permit
}

func (b releasingBody) Close() error {
	defer b.permit.Release()
	return b.ReadCloser.Close()
}

// upgradedBody is the connection after a 101 response.
type upgradedBody struct {
	releasingBody
	io.Writer
}
