package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/middleware"
)

// forwarder sends an admitted request upstream under the operator's key, and settles it.
type forwarder struct {
	upstream *url.URL
	key      string
	prices   prices
	// running counts the open connections and the settlements.
	running sync.WaitGroup
}

func (f *forwarder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, c := r.Context(), callOf(r)
	c.reservation.admit()

	var connected atomic.Bool
	m := meter{call: c}
	defer func() { // ReverseProxy panics when the client hangs up mid-answer
		switch {
		case m.reported != nil:
			f.settle(ctx, c, *m.reported)
		case !connected.Load(), m.failed && m.streamed == 0:
			f.settle(ctx, c, usage{})
		case c.stream || errors.Is(context.Cause(ctx), errStopped):
			f.settle(ctx, c, m.estimate())
		default: // the model may have done the work, so the reservation stays charged
			c.reservation.end()
		}
	}()

	proxy := httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(f.upstream)
			// The client's headers could select another project, or an encoding that the meter cannot read.
			p.Out.Header = http.Header{"Authorization": {"Bearer " + f.key}, "Content-Type": {"application/json"}}
		},
		ModifyResponse: func(res *http.Response) error {
			hideOperator(ctx, res)
			m.watch(ctx, res)
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			m.failed = ctx.Err() == nil
			slog.WarnContext(ctx, "the upstream did not answer", "error", err)
			refuse(w, r, headers.Problem{Status: http.StatusBadGateway, Code: "UNAVAILABLE", Detail: "The model provider did not answer."})
		},
	}
	out := r.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}))
	out.Body, out.ContentLength, out.TransferEncoding = io.NopCloser(bytes.NewReader(c.body)), int64(len(c.body)), nil
	proxy.ServeHTTP(w, out)
}

// publicHeaders are those of an answer that say nothing about the operator's account or its limits.
var publicHeaders = []string{"Cache-Control", "Content-Encoding", "Content-Length", "Content-Type", "Retry-After", "X-Request-Id"}

// hideOperator removes the operator's organisation, project, rate limits and key from an answer.
func hideOperator(ctx context.Context, res *http.Response) {
	maps.DeleteFunc(res.Header, func(name string, _ []string) bool { return !slices.Contains(publicHeaders, name) })
	if !slices.Contains([]int{http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests}, res.StatusCode) {
		return
	}
	// The messages of these errors quote the account.
	slog.WarnContext(ctx, "the upstream refused the operator's key", "status", res.StatusCode, "request", res.Header.Get("X-Request-Id"))
	const body = `{"error":{"type":"upstream_error","message":"The model provider refused the request."}}`
	_ = res.Body.Close()
	res.Body, res.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
	res.Header.Del("Content-Length")
	res.Header.Del("Content-Encoding")
	res.Header.Set("Content-Type", "application/json")
}

// settle may wait for other regions, so it runs after the response.
func (f *forwarder) settle(ctx context.Context, c call, used usage) {
	f.running.Go(func() {
		defer c.reservation.end()
		if err := middleware.Settle(ctx, f.prices.cost(c.model, used)); err != nil {
			slog.WarnContext(ctx, "the reservation stays charged", "used", used.total(), "error", err)
		}
	})
}
