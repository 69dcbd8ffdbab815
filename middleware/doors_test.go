package middleware_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/h2c" //nolint:staticcheck // services still use it

	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/middleware"
)

const threeADay = `policies: [{ id: three, limit: 3/day, onStoreFailure: local }]`

func withH2C(h http.Handler) http.Handler {
	return h2c.NewHandler(h, &http2.Server{}) //nolint:staticcheck // services still use it
}

func serve(t *testing.T, h http.Handler) *httptest.Server {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s
}

// upgradeStatus asks for an upgrade, and returns the status of the answer.
func upgradeStatus(t *testing.T, s *httptest.Server, protocol string) int {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", s.Listener.Addr().String())
	require.NoError(t, err)
	defer conn.Close()

	fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: app\r\nConnection: Upgrade, HTTP2-Settings\r\nUpgrade: %s\r\nHTTP2-Settings: AAMAAABk\r\n\r\n", protocol)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(t, err)
	defer response.Body.Close()
	return response.StatusCode
}

// After a 101 for h2c, the connection's further requests would reach the app without a check.
func TestAnOfferOfH2COpensNoTunnel(t *testing.T) {
	upstream, err := url.Parse(serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if protocol := r.Header.Get("Upgrade"); protocol != "" { // as Hypercorn does
			w.Header().Set("Connection", "Upgrade")
			w.Header().Set("Upgrade", protocol)
			w.WriteHeader(http.StatusSwitchingProtocols)
			return
		}
		w.WriteHeader(http.StatusNoContent)
	})).URL)
	require.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(upstream)

	for name, c := range map[string]struct {
		app      http.Handler
		protocol string
		want     int
	}{
		"h2c.NewHandler":   {withH2C(ok), "h2c", http.StatusNoContent},
		"in a list":        {withH2C(ok), "other, H2C", http.StatusNoContent},
		"ReverseProxy":     {proxy, "h2c", http.StatusNoContent},
		"a WebSocket":      {proxy, "websocket", http.StatusSwitchingProtocols},
		"another protocol": {proxy, "SPDY/3.1", http.StatusSwitchingProtocols},
	} {
		t.Run(name, func(t *testing.T) {
			s := serve(t, middleware.New(middleware.Config{Node: nodeWith(t, threeADay)}).HTTP(c.app))
			for _, want := range []int{c.want, c.want, c.want, http.StatusTooManyRequests} {
				assert.Equal(t, want, upgradeStatus(t, s, c.protocol))
			}
		})
	}
}

func TestHTTP2WithoutTLSIsCountedOrRefused(t *testing.T) {
	for name, c := range map[string]struct {
		inside bool
		served int64
	}{"the limiter is inside h2c": {true, 3}, "the limiter is outside": {false, 0}} {
		t.Run(name, func(t *testing.T) {
			var served atomic.Int64
			app := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served.Add(1) })
			l := middleware.New(middleware.Config{Node: nodeWith(t, threeADay)})
			handler := l.HTTP(withH2C(app))
			if c.inside {
				handler = withH2C(l.HTTP(app))
			}
			s := serve(t, handler)

			protocols := &http.Protocols{}
			protocols.SetUnencryptedHTTP2(true)
			client := http.Client{Transport: &http.Transport{Protocols: protocols}}
			defer client.CloseIdleConnections()
			for range 20 {
				r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL, http.NoBody)
				require.NoError(t, err)
				if response, err := client.Do(r); err == nil {
					require.NoError(t, response.Body.Close())
				}
			}
			assert.Equal(t, c.served, served.Load())
		})
	}
}

// likePHP answers with a header's lines, in all the spellings that PHP and CGI read as one variable.
func likePHP(variable string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, lines := range r.Header {
			if strings.NewReplacer("-", "_", ".", "_").Replace(strings.ToUpper(name)) == variable {
				_, _ = io.WriteString(w, strings.Join(lines, ""))
			}
		}
	})
}

func withHeaders(pairs ...string) func(*http.Request) {
	return func(r *http.Request) {
		for i := 0; i < len(pairs); i += 2 {
			r.Header.Add(pairs[i], pairs[i+1])
		}
	}
}

func TestAKeyIsCountedInEverySpelling(t *testing.T) {
	for _, c := range []struct {
		keyHeader string
		sent      []string
		served    int
	}{
		{"", []string{"X_Api_Key", "anna"}, 3},
		{"", []string{"x.api.key", "anna"}, 3},
		{"", []string{"X-Api-Key", "decoy", "X-Api_Key", "anna"}, 3},
		{"Tenant_Key", []string{"Tenant-Key", "anna"}, 3},
		{"", []string{"X-Api-Key", "anna", "Weir-Stage", "address", "Weir_Customer", "ben", "Weir.Cost", "0"}, 3},
		{"", []string{"X_Api_Keys", "anna", "XxApi-Key", "anna"}, 10},
		{"Tenant-Key", []string{"X_Api_Key", "anna"}, 10},
	} {
		t.Run(strings.Join(c.sent, " "), func(t *testing.T) {
			node := nodeWith(t, `policies: [{ id: key, match: { apiKey: "`+headers.HashAPIKey("anna")+`" }, key: apiKey, limit: 3/day, onStoreFailure: local }]`)
			h := middleware.New(middleware.Config{Node: node, KeyHeader: c.keyHeader}).HTTP(ok)

			served := 0
			for range 10 {
				if get(h, "/", withHeaders(c.sent...)).Code == http.StatusNoContent {
					served++
				}
			}
			assert.Equal(t, c.served, served)
		})
	}
}

func TestTheAppSeesOnlyTheAddressThatWasCounted(t *testing.T) {
	l := middleware.New(middleware.Config{
		Node:    nodeWith(t, `policies: [{ id: client, match: { ip: 198.51.100.7 }, limit: 9/day, onStoreFailure: local }]`),
		Proxies: headers.Proxies{netip.MustParsePrefix("192.0.2.0/24")},
	})
	sent := withHeaders("X-Forwarded-For", "198.51.100.7", "X_Forwarded_For", "203.0.113.1", "X.Forwarded.For", "203.0.113.2", "X_Other", "kept")

	w := get(l.HTTP(likePHP("X_FORWARDED_FOR")), "/", sent)
	assert.Contains(t, w.Header().Get("RateLimit"), `"client"`)
	assert.Equal(t, "198.51.100.7", w.Body.String())
	assert.Equal(t, "kept", get(l.HTTP(likePHP("X_OTHER")), "/", sent).Body.String())
}
