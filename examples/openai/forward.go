package main

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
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
			m.ReadCloser, m.stream = res.Body, strings.HasPrefix(res.Header.Get("Content-Type"), "text/event-stream")
			res.Body = &m
			return nil
		},
	}
	out := r.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}))
	out.Body, out.ContentLength, out.TransferEncoding = io.NopCloser(bytes.NewReader(c.body)), int64(len(c.body)), nil
	proxy.ServeHTTP(w, out)
}

// settle may wait for other regions, so it runs after the response.
func settle(ctx context.Context, used int64) {
	if err := middleware.Settle(ctx, tokens(used)); err != nil {
		slog.WarnContext(ctx, "the reservation stays charged", "used", used, "error", err)
	}
}
