package main

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/weirhq/weir/middleware"
)

// forwarder sends an admitted request upstream under the operator's key, and settles it.
type forwarder struct {
	upstream *url.URL
	key      string
}

func (f forwarder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, c := r.Context(), callOf(r)
	var (
		connected atomic.Bool
		rejected  bool
		m         meter
	)
	defer func() { // ReverseProxy panics when the client hangs up mid-answer
		switch {
		case m.reported != nil:
			go settle(ctx, *m.reported)
		case rejected || !connected.Load():
			go settle(ctx, 0)
		case m.events > c.output: // an interrupted stream has about one token per event
			go settle(ctx, c.input+m.events)
		}
		// In every other case the model may have done the work, and the reservation stays.
	}()
	proxy := httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			p.SetURL(f.upstream)
			// The client's headers could select another project, or an encoding that the meter cannot read.
			p.Out.Header = http.Header{"Authorization": {"Bearer " + f.key}, "Content-Type": {"application/json"}}
		},
		ModifyResponse: func(res *http.Response) error {
			rejected = res.StatusCode >= http.StatusBadRequest
			hideOperator(ctx, res)
			m.ReadCloser, m.stream = res.Body, strings.HasPrefix(res.Header.Get("Content-Type"), "text/event-stream")
			res.Body = &m
			return nil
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
func settle(ctx context.Context, used int64) {
	if err := middleware.Settle(ctx, tokens(used)); err != nil {
		slog.WarnContext(ctx, "the reservation stays charged", "used", used, "error", err)
	}
}
