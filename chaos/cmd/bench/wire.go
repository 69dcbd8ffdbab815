package main

import (
	"context"
	"net"
	"net/http"
	"path"
	"slices"
	"time"

	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/internal/rpc/serve"
)

// delayedTransport delays calls between regions.
type delayedTransport struct{}

// transport waits as long as the longest outage of a scenario.
var transport = &http.Transport{DialContext: (&net.Dialer{Timeout: time.Minute}).DialContext, ResponseHeaderTimeout: time.Minute, MaxIdleConnsPerHost: 1000}

// RoundTrip takes chaos.OneWay longer each way.
func (delayedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if slices.Contains([]string{"Lend", "Take", "Give"}, path.Base(r.URL.Path)) || path.Dir(r.URL.Path) == "/weir.v1.RegionService" {
		time.Sleep(chaos.OneWay)
		defer time.Sleep(chaos.OneWay)
	}
	// A message arrives even if its sender has stopped waiting.
	return transport.RoundTrip(r.WithContext(context.WithoutCancel(r.Context())))
}

func serveProxy(ctx context.Context, address string, proxy http.Handler) error {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return serve.HTTP(ctx, l, proxy)
}
