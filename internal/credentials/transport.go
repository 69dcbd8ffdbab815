package credentials

import (
	"crypto/x509"
	"net"
	"net/http"
	"sync"
	"time"
)

// Transport is an http.RoundTripper that uses the current certificates and bearer token.
type Transport struct {
	tls   *TLS
	token func() string

	mu    sync.Mutex
	pool  *http.Transport
	roots *x509.CertPool // that pool trusts
}

// NewTransport returns a transport that calls token for each request. An empty token is not sent.
func NewTransport(tls *TLS, token func() string) *Transport {
	return &Transport{tls: tls, token: token}
}

// RoundTrip sends one request. The token does not follow a redirect to another host or to plain HTTP.
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	first := r
	for first.Response != nil {
		first = first.Response.Request
	}
	sameServer := r.URL.Host == first.URL.Host && (r.URL.Scheme == first.URL.Scheme || r.URL.Scheme == "https")
	if token := t.token(); token != "" && sameServer {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+token)
	}
	return t.current().RoundTrip(r)
}

// CloseIdleConnections closes the connections that carry no request.
func (t *Transport) CloseIdleConnections() { t.current().CloseIdleConnections() }

// current returns the connection pool. A change of authorities starts a new one, so
// that no request reuses a connection to a server that is no longer trusted.
func (t *Transport) current() *http.Transport {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pool != nil {
		if t.roots == t.tls.roots() {
			return t.pool
		}
		t.pool.CloseIdleConnections()
	}
	const timeout = 10 * time.Second
	config := t.tls.ClientConfig()
	t.roots, t.pool = config.RootCAs, &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: timeout}).DialContext,
		TLSClientConfig: config, TLSHandshakeTimeout: timeout,
		MaxIdleConnsPerHost: 256, IdleConnTimeout: time.Minute,
		// With HTTP/2 neither a burst nor a timeout costs new handshakes between regions.
		// Pings detect a connection that a partition has cut.
		ForceAttemptHTTP2: true, HTTP2: &http.HTTP2Config{SendPingTimeout: 5 * time.Second, PingTimeout: 5 * time.Second},
	}
	return t.pool
}
