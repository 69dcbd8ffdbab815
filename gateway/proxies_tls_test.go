package gateway_test

import (
	"crypto/tls"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/gateway"
	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/internal/test/testenv"
)

// The kernel still accepts connections for a node that hangs, so only the handshake can time out.
func TestAProxyFailsOpenWhenTheHandshakeHangs(t *testing.T) {
	t.Parallel()
	eachProxy(t, func(t *testing.T, file string) {
		s := newUnstartedBackends(t, gateway.PrivateForwardAuth)
		config := withTLS(t, file, shipped(t, file), testenv.NewCA(t))
		s.connect(t, starter(file), strings.Replace(config, "timeout connect 1s", "timeout connect 20s", 1)) // to the app

		require.Equal(t, "POST / hello", s.post(t, "/").body)
	})
}

// withTLS applies the recipe for TLS and tokens.
func withTLS(t *testing.T, file, config string, ca *testenv.CA) string {
	t.Helper()
	config, err := harness.SecureGateway(t.Context(), snippets+file, config, ca.File, token)
	require.NoError(t, err)
	return config
}

// newSecuredSite is newSite with TLS, a token and patient timeouts.
func newSecuredSite(t *testing.T, start startFunc, file, config string) *site {
	t.Helper()
	s, ca := newSecuredBackends(t, gateway.PrivateForwardAuth)
	s.connect(t, start, patient.Replace(withTLS(t, file, config, ca)))
	return s
}

// newSecuredBackends is newBackends with a Weir that is called weir.internal and requires token.
func newSecuredBackends(t *testing.T, protocol func(gateway.Limiter) http.Handler) (*site, *testenv.CA) {
	t.Helper()
	ca := testenv.NewCA(t)
	certFile, keyFile := ca.Issue(t, time.Now().AddDate(0, 6, 0), "weir.internal")
	return newBackendsWithCertificate(t, protocol, certFile, keyFile), ca
}

func newBackendsWithCertificate(t *testing.T, protocol func(gateway.Limiter) http.Handler, certFile, keyFile string) *site {
	t.Helper()
	certificate, err := tls.LoadX509KeyPair(certFile, keyFile)
	require.NoError(t, err)

	s := newUnstartedBackends(t, protocol)
	s.token.Store(new(token))
	s.weir.Config.Handler = s.requireToken(s.weir.Config.Handler)
	s.weir.Config.Protocols.SetHTTP2(true)
	s.weir.TLS = &tls.Config{ // as a node's
		Certificates: []tls.Certificate{certificate}, NextProtos: []string{"h2", "http/1.1"}, SessionTicketsDisabled: true,
	}
	s.weir.StartTLS()
	return s
}

func (s *site) requireToken(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		want := *s.token.Load()
		if !isProbe(r) && r.Header.Get("Weir-Token") != want && r.Header.Get("Authorization") != "Bearer "+want {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func isProbe(r *http.Request) bool {
	return r.URL.Path == "/livez" || r.URL.Path == "/readyz" || strings.HasPrefix(r.URL.Path, "/grpc.health.")
}
