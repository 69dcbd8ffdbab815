package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/rpc/serve"
)

// network delays and counts the calls between regions. keys.sh gives the nodes of region N
// (from 1) the ports 2N081 and 2N082, and the HTTP proxy on port 2N090 that this type serves.
type network struct {
	// roundTrips are assigned to the pairs of regions in turn.
	roundTrips []time.Duration
	calls      atomic.Int64
	transport  http.Transport
}

func address(region, offset int) string { return "127.0.0.1:" + strconv.Itoa(21000+1000*region+offset) }

// newNetwork takes round trips such as "70ms,150ms,230ms".
func newNetwork(roundTrips string) (*network, error) {
	n := &network{transport: http.Transport{MaxIdleConnsPerHost: 1000, IdleConnTimeout: 5 * time.Second}}
	for text := range strings.SplitSeq(roundTrips, ",") {
		d, err := time.ParseDuration(text)
		if err != nil {
			return nil, fmt.Errorf("RTT: %w; write for example 230ms or 70ms,150ms,230ms", err)
		}
		n.roundTrips = append(n.roundTrips, d)
	}
	return n, nil
}

func (n *network) serve(ctx context.Context, region int) error {
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address(region, 90))
	if err != nil {
		return err
	}
	return serve.HTTP(ctx, l, &httputil.ReverseProxy{
		Rewrite:   func(r *httputil.ProxyRequest) { r.Out.URL.Host = "127.0.0.1:" + r.In.URL.Port() },
		Transport: delayedTransport{n, region},
	})
}

type delayedTransport struct {
	*network
	from int
}

func (t delayedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	port, err := strconv.Atoi(r.URL.Port())
	if err != nil {
		return nil, err
	}
	if to := port/1000 - 21; to > -1 && to != t.from && r.Body != nil {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return nil, err
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		var batch weirv1.BatchRequest
		if r.URL.Path == weirv1connect.RegionServiceBatchProcedure && proto.Unmarshal(body, &batch) == nil {
			t.calls.Add(int64(len(batch.GetCalls())))
		} else {
			t.calls.Add(1)
		}
		oneWay := t.roundTrips[(t.from+to-1)%len(t.roundTrips)] / 2
		time.Sleep(oneWay)
		defer time.Sleep(oneWay)
	}
	// A message arrives even if its sender has stopped waiting.
	return t.transport.RoundTrip(r.WithContext(context.WithoutCancel(r.Context())))
}
