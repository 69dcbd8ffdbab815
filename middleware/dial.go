package middleware

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/base/trace"
	"github.com/weirhq/weir/internal/model/nodeapi"
)

// DialConfig says how to reach the nodes of one region, or the coordinators. Only URLs is required.
type DialConfig struct {
	// URLs of the nodes, such as http://weir:8081. Without a scheme, https is used if TLS is set, and otherwise http.
	// While a cluster switches to TLS, list each node with both schemes.
	URLs []string
	// Token is sent as a bearer token, for nodes that run with --auth required.
	Token string
	// TokenFunc replaces Token with one that can change, such as that of a rotated file. It is called for each
	// call or batch, also concurrently, and must not block. An empty token is not sent.
	TokenFunc func() string
	// TLS holds a private CA or a client certificate for https URLs.
	TLS *tls.Config
	// HTTPClient replaces the built-in client with its timeouts and batches. It cannot be combined with TLS.
	HTTPClient *http.Client
}

// maxIdleConnections per node covers the checks in flight, and the releases and corrections beside them.
const maxIdleConnections = 1000

// Dial is DialNodes for one URL, or several separated by commas.
// If a URL is invalid, Dial logs the cause and every call returns it.
func Dial(url string) weirv1connect.LimiterServiceClient {
	client, err := DialNodes(DialConfig{URLs: strings.Split(url, ",")})
	if err != nil {
		slog.Error("the rate limiter cannot be reached", "error", err)
		return weirv1connect.NewLimiterServiceClient(unreachable{err}, placeholderURL)
	}
	return client
}

var (
	_ nodeapi.Corrector = weirv1connect.LimiterServiceClient(nil)
	_ nodeapi.Renewer   = weirv1connect.LimiterServiceClient(nil)
	_ nodeapi.Reverser  = weirv1connect.LimiterServiceClient(nil)
)

type unreachable struct{ cause error }

func (u unreachable) Do(*http.Request) (*http.Response, error) { return nil, u.cause }

// DialNodes returns a client that spreads calls over the nodes and skips a failed node
// until it is ready again. A call moves to the next node only if it cannot have been charged.
// The client connects on first use, and continues the request's OpenTelemetry trace.
// As a Limiter's Node, it batches the checks of requests that arrive together.
// Its Settle, Refund and Release take effect even if their context is cancelled.
func DialNodes(c DialConfig) (weirv1connect.LimiterServiceClient, error) {
	if len(c.URLs) == 0 {
		return nil, errors.New("DialConfig.URLs is empty; list at least one node, for example http://weir:8081")
	}
	p, err := c.newPool()
	if err != nil {
		return nil, err
	}
	p.checks, p.others = c.clients()
	client := weirv1connect.NewLimiterServiceClient(p, placeholderURL,
		connect.WithInterceptors(connect.UnaryInterceptorFunc(detachCorrections)))
	if c.HTTPClient != nil {
		return client, nil
	}
	return &batchingClient{LimiterServiceClient: client, streams: newShortStreams(p, c.transport())}, nil
}

// newPool returns a pool without HTTP clients.
func (c DialConfig) newPool() (*pool, error) {
	if c.HTTPClient != nil && c.TLS != nil {
		return nil, errors.New("DialConfig.TLS has no effect on an HTTPClient; configure the client's transport instead")
	}
	if c.Token != "" && c.TokenFunc != nil {
		return nil, errors.New("DialConfig.Token has no effect beside TokenFunc; set only one of them")
	}

	p := &pool{token: c.TokenFunc}
	if p.token == nil {
		p.token = func() string { return c.Token }
	}
	for i, text := range c.URLs {
		base, err := c.parseURL(strings.TrimSpace(text))
		if err != nil {
			return nil, fmt.Errorf("node URL %d: %w", i+1, err) // the URL itself may hold a password
		}
		p.nodes = append(p.nodes, &poolNode{base: base})
	}

	for i, n := range p.nodes {
		if c.TLS != nil && !p.hasHTTPS(n.base.Hostname()) {
			return nil, fmt.Errorf("node URL %d: must start with https:// when DialConfig.TLS is set, or be listed both ways", i+1)
		}
	}
	return p, nil
}

func (p *pool) hasHTTPS(host string) bool {
	return slices.ContainsFunc(p.nodes, func(n *poolNode) bool {
		return n.base.Scheme == "https" && n.base.Hostname() == host
	})
}

func (c DialConfig) parseURL(text string) (*url.URL, error) {
	switch {
	case strings.Contains(text, "://"):
	case c.TLS != nil:
		text = "https://" + text
	default:
		text = "http://" + text
	}
	base, err := url.Parse(text + "/") // JoinPath needs an absolute path, and removes a double slash
	if err != nil || base.Host == "" || (base.Scheme != "http" && base.Scheme != "https") {
		return nil, errors.New("must be host:port or an http or https URL, for example http://weir:8081")
	}
	return base, nil
}

// clients returns the HTTP clients for checks and for all other calls. They share their connections.
func (c DialConfig) clients() (checks, others *http.Client) {
	if c.HTTPClient != nil {
		own := *c.HTTPClient
		if own.Transport == nil {
			own.Transport = http.DefaultTransport
		}
		own.Transport = trace.Transport(own.Transport)
		return &own, &own
	}
	traced := trace.Transport(c.transport())
	return &http.Client{Transport: traced, Timeout: timeout}, &http.Client{Transport: traced, Timeout: correctionTimeout}
}

func (c DialConfig) transport() *http.Transport {
	var dialer net.Dialer
	if len(c.URLs) > 1 {
		dialer.Timeout = connectTimeout
	}
	transport := &http.Transport{
		MaxIdleConnsPerHost: maxIdleConnections, IdleConnTimeout: time.Minute,
		DialContext: dialer.DialContext, TLSClientConfig: c.TLS.Clone(),
		ForceAttemptHTTP2: c.TLS == nil && len(c.URLs) == 1, // as net/http does with its defaults
	}

	turns := handshakes{running: map[string]chan struct{}{}}
	transport.DialTLSContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := transport.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return turns.secure(ctx, conn, address, transport.TLSClientConfig)
	}
	return transport
}
