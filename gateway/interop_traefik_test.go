//go:build interop

package gateway_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/gateway"
	"github.com/weirhq/weir/internal/rpc"
	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/internal/test/testenv/guide"
	"github.com/weirhq/weir/regional"
)

func TestInteropTraefik(t *testing.T) {
	t.Parallel()
	const file = "traefik.yaml"
	config := shipped(t, file) + harness.TraefikRoutes
	startTraefik := starter(file)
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
	balanced := guide.WithRecipes(t, snippets+file, config, "load-balancer")
	newSite(t, startTraefik, balanced).runForwardAuthSuite(t)
	newSecuredSite(t, startTraefik, file, config).runFloodSuite(t)
	runCommonSections(t, guide.Build(t, "cmd/weir"), file, config, startTraefik)
}

func TestInteropTraefikCountsByHost(t *testing.T) {
	t.Parallel()
	const file = "traefik.yaml"
	recipe := guide.Read(t, "../docs/guides/reverse-proxies.md").Section(t, "Users, tenants and costs").Blocks(t, "yaml")[1]
	middleware, router, _ := strings.Cut(strings.TrimPrefix(recipe, "http:\n  middlewares:\n"), "  routers:\n")
	forBoth := func(text string) string { return text + strings.ReplaceAll(text, "shop", "blog") }
	routes := strings.Replace(harness.TraefikRoutes, "routers:\n", "routers:\n"+forBoth(router), 1)
	newSite(t, starter(file), shipped(t, file)+forBoth(middleware)+routes).countsByHost(t)
}
