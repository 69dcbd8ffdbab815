package proxy

import (
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	connectTimeout = 5 * time.Second
	// appIdleTimeout is shorter than that of common servers, such as gunicorn's 2 s.
	// A request that meets a closing connection could not be repeated.
	appIdleTimeout     = time.Second
	maxIdleConnections = 4096
	// continueTimeout is how long an upload waits for an app that ignores Expect: 100-continue.
	continueTimeout = time.Second
)

// transport carries requests to the app.
type transport struct {
	tls *tls.Config
	// maxAge is how long connections take new requests. Busy ones would otherwise never follow the app's name to a new address.
	maxAge  time.Duration
	current atomic.Pointer[pools]
}

// pools holds the connections of one generation.
type pools struct {
	created time.Time
	// usual speaks HTTP/1.1, or HTTP/2 where TLS negotiates it. Upgrades need http1, and gRPC needs http2.
	usual, http1, http2 *http.Transport
}

func newTransport(config *tls.Config) *transport {
	t := &transport{tls: config, maxAge: 30 * time.Second}
	t.current.Store(t.newPools())
	return t
}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	p := t.pools()
	switch {
	case len(r.Header["Upgrade"]) > 0:
		return p.http1.RoundTrip(r)
	case r.ProtoMajor == 2 && isGRPC(r.Header.Get("Content-Type")):
		return p.http2.RoundTrip(r)
	}
	return p.usual.RoundTrip(r)
}

// isGRPC leaves out gRPC-Web, which works over HTTP/1.1.
func isGRPC(contentType string) bool {
	rest, ok := strings.CutPrefix(contentType, "application/grpc")
	return ok && !strings.HasPrefix(rest, "-web")
}

// pools returns the current generation. The connections of the last one close when they are idle.
func (t *transport) pools() *pools {
	p := t.current.Load()
	if time.Since(p.created) > t.maxAge {
		t.current.CompareAndSwap(p, t.newPools())
		return t.current.Load()
	}
	return p
}

func (t *transport) newPools() *pools {
	var usual, http1, http2 http.Protocols
	usual.SetHTTP1(true)
	usual.SetHTTP2(true)
	http1.SetHTTP1(true)
	http2.SetHTTP2(true)
	http2.SetUnencryptedHTTP2(true)
	return &pools{created: time.Now(), usual: t.newPool(usual), http1: t.newPool(http1), http2: t.newPool(http2)}
}

func (t *transport) newPool(protocols http.Protocols) *http.Transport {
	return &http.Transport{
		Protocols: &protocols, DisableCompression: true, ExpectContinueTimeout: continueTimeout,
		DialContext:     (&net.Dialer{Timeout: connectTimeout}).DialContext,
		TLSClientConfig: t.tls.Clone(), TLSHandshakeTimeout: connectTimeout,
		MaxIdleConnsPerHost: maxIdleConnections, IdleConnTimeout: appIdleTimeout,
	}
}

// bufferBytes is the size of a TLS record. Each open response holds one buffer.
const bufferBytes = 16 << 10

// bufferPool is an httputil.BufferPool.
type bufferPool struct{ free sync.Pool }

var buffers bufferPool

func (b *bufferPool) Get() []byte {
	if buffer, ok := b.free.Get().(*[bufferBytes]byte); ok {
		return buffer[:]
	}
	return make([]byte, bufferBytes)
}

func (b *bufferPool) Put(buffer []byte) { b.free.Put((*[bufferBytes]byte)(buffer)) }
