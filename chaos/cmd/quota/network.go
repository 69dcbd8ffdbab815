package main

import (
	"bytes"
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/chaos"
)

// client uses HTTP/2, so that a flood does not open thousands of connections.
var client = func() *http.Client {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	return &http.Client{Transport: &http.Transport{Protocols: &protocols}}
}()

// network delays or drops the HTTP calls between regions. Each process uses its
// region's proxy, and is called as REGION.localhost:PORT. Gossip is not affected.
type network struct {
	isolated atomic.Pointer[string] // the region that is cut off, if any
	stalled  atomic.Bool            // replies between regions take 2 s longer
}

func proxiedURL(region, address string) string {
	return "http://" + strings.Replace(address, "127.0.0.1", region+".localhost", 1)
}

// proxy serves the calls from a region until ctx ends, and returns its URL.
func (n *network) proxy(ctx context.Context, from string) string {
	server := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(*httputil.ProxyRequest) {}, Transport: link{n, from}, ErrorLog: log.New(io.Discard, "", 0),
	})
	context.AfterFunc(ctx, server.Close)
	return server.URL
}

type link struct {
	*network
	from string
}

func (l link) RoundTrip(r *http.Request) (*http.Response, error) {
	// A message that was sent arrives, even if its sender stops waiting.
	forward := r.Clone(context.WithoutCancel(r.Context()))
	forward.URL.Host = "127.0.0.1:" + r.URL.Port()
	if r.Body != nil {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return nil, err
		}
		forward.Body = io.NopCloser(bytes.NewReader(body))
	}
	if to := strings.TrimSuffix(r.URL.Hostname(), ".localhost"); to != l.from {
		if isolated := l.isolated.Load(); isolated != nil && (*isolated == to || *isolated == l.from) {
			<-r.Context().Done()
			return nil, r.Context().Err()
		}
		time.Sleep(chaos.OneWay)
		defer time.Sleep(chaos.OneWay)
		if l.stalled.Load() {
			defer time.Sleep(2 * time.Second)
		}
	}
	return client.Transport.RoundTrip(forward)
}
