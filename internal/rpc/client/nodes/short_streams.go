package nodes

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/base/background"
)

// streamProbeInterval is the least time between two tests of whether streams reach the nodes.
const streamProbeInterval = 5 * time.Second

// shortStreams knows whether CheckStream reaches the nodes. It needs HTTP/2, which a proxy may not pass on.
type shortStreams struct {
	client  shortStreamClient
	pool    *pool
	working atomic.Bool
	probing atomic.Bool
}

// newShortStreams shares the nodes of a pool, and their health. It restricts the transport to HTTP/2.
func newShortStreams(single *pool, transport *http.Transport) *shortStreams {
	transport.Protocols = &http.Protocols{}
	transport.Protocols.SetHTTP2(true)
	transport.Protocols.SetUnencryptedHTTP2(true)
	p := &pool{nodes: single.nodes, token: single.token, checks: &http.Client{Transport: transport}}
	return &shortStreams{client: newShortStreamClient(p), pool: p}
}

// usable reports whether streams work. If not, it tests them in the background.
func (s *shortStreams) usable(ctx context.Context) bool {
	if s.working.Load() {
		return true
	}
	if !s.probing.Swap(true) {
		go background.Run(func() {
			s.working.Store(s.probe(context.WithoutCancel(ctx)))
			time.AfterFunc(streamProbeInterval, func() { s.probing.Store(false) })
		})
	}
	return false
}

// suspend stops the use of streams until a probe succeeds.
func (s *shortStreams) suspend() { s.working.Store(false) }

// probe sends an empty stream to each healthy node, and reports whether all accept it.
func (s *shortStreams) probe(ctx context.Context) (working bool) {
	s.pool.checks.CloseIdleConnections() // unlike in HTTP/1.1, a timeout leaves the connection to a dead host open
	ctx, cancel := context.WithTimeout(ctx, streamProbeInterval)
	defer cancel()
	for _, n := range s.pool.nodes {
		if n.failed.Load() {
			continue
		}
		// A pool of its own, since a node without streams is still healthy.
		client := newShortStreamClient(&pool{nodes: []*poolNode{{base: n.base}}, token: s.pool.token, checks: s.pool.checks})
		if client.call(ctx, &weirv1.CheckBatchRequest{}, func(*weirv1.CheckResult) {}) != nil {
			return false
		}
		working = true
	}
	return working
}

// shortStreamClient calls CheckStream with a single message, so that the pool can repeat the request on another node.
type shortStreamClient struct {
	*connect.Client[weirv1.CheckBatchRequest, weirv1.CheckBatchResponse]
}

func newShortStreamClient(p *pool) shortStreamClient {
	url := PlaceholderURL + weirv1connect.LimiterServiceCheckStreamProcedure
	uncompressed := connect.WithAcceptCompression("gzip", nil, nil)
	return shortStreamClient{connect.NewClient[weirv1.CheckBatchRequest, weirv1.CheckBatchResponse](p, url, uncompressed)}
}

func (c shortStreamClient) call(ctx context.Context, message *weirv1.CheckBatchRequest, each func(*weirv1.CheckResult)) error {
	stream, err := c.CallServerStream(ctx, connect.NewRequest(message))
	if err != nil {
		return err
	}
	defer stream.Close()
	for stream.Receive() {
		for _, r := range stream.Msg().GetResults() {
			each(r)
		}
	}
	return stream.Err()
}
