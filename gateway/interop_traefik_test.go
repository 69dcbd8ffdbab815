//go:build interop

package gateway_test

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/gateway"
	"github.com/weirhq/weir/internal/rpc"
	"github.com/weirhq/weir/internal/test/testenv"
	"github.com/weirhq/weir/internal/test/testenv/guide"
	"github.com/weirhq/weir/regional"
)

// traefikRoutes is what users add to the shipped middlewares.
const traefikRoutes = `
  routers:
    app: { rule: 'PathPrefix("/")', middlewares: [ratelimit@file], service: app }
    ready: { rule: 'Path("/traefik-is-ready")', service: ping@internal }
  services:
    app: { loadBalancer: { servers: [{ url: "http://app:3000" }] } }
`

func TestInteropTraefik(t *testing.T) {
	t.Parallel()
	const file = "traefik.yaml"
	config := shipped(t, file) + traefikRoutes
	s := newSite(t, startTraefik, config)
	s.runSuite(t)
	t.Run("the client cannot choose its address or route", func(t *testing.T) {
		s.enforce(t, `policies: [{ id: p, match: { ip: 127.0.0.1, route: POST /login }, capacity: 0, onStoreFailure: local }]`)
		assert.Equal(t, 429, s.post(t, "/login", "X-Forwarded-For: 198.51.100.1", "X-Forwarded-Uri: /", "X-Forwarded-Method: GET").status)
	})
	t.Run("Weir is down", func(t *testing.T) {
		withoutPolicies := regional.New(regional.Config{Store: regional.NewMemory()})
		defer withoutPolicies.Close()
		s.answer(gateway.PrivateForwardAuth(rpc.Limiter{Limiter: withoutPolicies}))
		assert.Equal(t, 200, s.post(t, "/").status, "a node that cannot decide fails open")
		s.weir.Close()
		assert.Equal(t, 500, s.post(t, "/").status, "Traefik cannot fail open")
	})
	require.Contains(t, config, "such as X-Total.\n        accessControlExposeHeaders: [")
	exposing := strings.Replace(config, "ExposeHeaders: [", "ExposeHeaders: [X-Total, ", 1)
	t.Run("browsers", newSite(t, startTraefik, withOrigin(t, file, exposing)).servesPages)
	balanced := guide.Read(t, "../docs/guides/reverse-proxies.md").Section(t, "Behind a load balancer").Patch(t, file, config)
	newSite(t, startTraefik, balanced).runForwardAuthSuite(t)
	runCommonSections(t, guide.Build(t, "cmd/weir"), file, config, startTraefik)
}

func startTraefik(t *testing.T, config string) proxy {
	t.Helper()
	p, dir := proxy{address: testenv.Address(t), appFailure: http.StatusBadGateway, headersOnDenialsOnly: true}, t.TempDir()
	static := strings.Replace(`
global: { checkNewVersion: false, sendAnonymousUsage: false }
entryPoints: { web: { address: "ADDRESS", forwardedHeaders: { trustedIPs: [127.0.0.1] } } }
ping: { manualRouting: true, entryPoint: web }
providers: { file: { filename: dynamic.yaml, watch: false } }`, "ADDRESS", p.address, 1)
	for name, text := range map[string]string{"static.yaml": static, "dynamic.yaml": config} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	cmd := exec.CommandContext(t.Context(), "traefik", "--configFile=static.yaml")
	cmd.Dir, cmd.Env = dir, []string{"HOME=" + dir}
	require.NoError(t, testenv.StartProcess(t, cmd, p.address).AwaitURL(t.Context(), "http://"+p.address+"/traefik-is-ready"))
	return p
}
