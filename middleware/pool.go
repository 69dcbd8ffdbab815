package middleware

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/model/drain"
)

// placeholderURL is what the generated client is given. The pool replaces it in each request.
const placeholderURL = "http://weir.invalid"

// probeInterval is how often a failed node is asked whether it is ready again.
const probeInterval = time.Second

// pool is a connect.HTTPClient with round robin and failover.
type pool struct {
	nodes          []*poolNode
	checks, others *http.Client
	token          func() string
	turn           atomic.Uint64
}

type poolNode struct {
	base    *url.URL
	failed  atomic.Bool
	probing atomic.Bool
}

func (p *pool) Do(r *http.Request) (*http.Response, error) {
	client := p.others
	check := strings.HasPrefix(r.URL.Path, weirv1connect.LimiterServiceCheckProcedure)
	if check {
		client = p.checks
	}
	body := r.Body
	for nodes := p.order(r.Context()); ; nodes = nodes[1:] {
		out := r.WithContext(r.Context())
		out.URL = nodes[0].base.JoinPath(r.URL.Path)
		out.Host = ""
		out.Body = body
		p.authorise(out)
		res, err := exchange(client, out)
		if !errors.Is(err, context.Canceled) { // a caller that gives up says nothing about the node
			nodes[0].failed.Store(err != nil || avoid(res, check))
		}
		if len(nodes) == 1 || r.GetBody == nil {
			return res, err
		}

		refused := check && err == nil && mayRepeat(r, res)
		if !refused && !unsent(err) {
			return res, err
		}
		if refused {
			_, _ = io.Copy(io.Discard, res.Body) // keeps the connection
			_ = res.Body.Close()
		}
		body, err = r.GetBody()
		if err != nil {
			return nil, err
		}
	}
}

var errExpectsTLS = errors.New("the server expects TLS; use https://")

// exchange sends a request. A TLS listener answers plain text with a bare 400, without reading it.
func exchange(client *http.Client, r *http.Request) (*http.Response, error) {
	res, err := client.Do(r) //nolint:gosec // the host is a configured node
	if err == nil && res.StatusCode == http.StatusBadRequest && len(res.Header) == 0 {
		_ = res.Body.Close()
		return nil, errExpectsTLS
	}
	return res, err
}

// avoid reports whether a response says that further calls should go to other nodes.
func avoid(res *http.Response, check bool) bool {
	broken := check && res.StatusCode >= http.StatusInternalServerError
	return broken || res.Header.Get(drain.Header) != ""
}

func (p *pool) authorise(r *http.Request) {
	if token := strings.TrimSpace(p.token()); token != "" {
		r.Header = r.Header.Clone()
		r.Header.Set("Authorization", "Bearer "+token)
	}
}

// order returns the healthy nodes, starting with the next in turn, and then the failed ones.
func (p *pool) order(ctx context.Context) []*poolNode {
	if len(p.nodes) == 1 {
		return p.nodes
	}
	var healthy, failed []*poolNode
	for _, n := range p.nodes {
		if !n.failed.Load() {
			healthy = append(healthy, n)
			continue
		}
		failed = append(failed, n)
		if !n.probing.Swap(true) {
			time.AfterFunc(probeInterval, func() { p.probe(context.WithoutCancel(ctx), n) })
		}
	}
	if len(healthy) == 0 {
		healthy, failed = failed, nil
	}
	first := p.turn.Add(1) % uint64(len(healthy))
	return slices.Concat(healthy[first:], healthy[:first], failed)
}

// probe tests a failed node in the background, so that no request waits for one that hangs.
func (p *pool) probe(ctx context.Context, n *poolNode) {
	defer n.probing.Store(false)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r := (&http.Request{Method: http.MethodGet, URL: n.base.JoinPath("readyz"), Header: http.Header{}}).WithContext(ctx)
	p.authorise(r)
	if res, err := exchange(p.checks, r); err == nil {
		_ = res.Body.Close()
		n.failed.Store(res.StatusCode >= http.StatusInternalServerError)
	}
}
