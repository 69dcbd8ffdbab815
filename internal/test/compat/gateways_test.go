//go:build compat

package compat

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/internal/test/testenv"
	"github.com/weirhq/weir/internal/test/testenv/guide"
)

const (
	gatewayToken    = "0123456789abcdef"
	gatewayPolicies = `policies:
- { id: address, key: ip, limit: 100/day, onStoreFailure: local }
- { id: tenant, key: tenant, onMissingKey: skip, limit: 100/day, onStoreFailure: local }
- { id: free, match: { plan: free }, key: apiKey, onMissingKey: skip, limit: 4/day, onStoreFailure: local }
- { id: pro, match: { plan: pro }, key: apiKey, limit: 50/day, onStoreFailure: local }
- { id: paid, match: { route: /paid }, key: ip, capacity: 0, onStoreFailure: local, denial: { message: Pay & go., status: 402 } }`
)

// gatewayCopy is a user's copy of a file in the release's deploy/gateways.
type gatewayCopy struct {
	file, recipes string
	// newScript is true if HAProxy loads the current ratelimit.lua.
	newScript bool
}

// Each recipe occurs here, except follow-dns, which needs a DNS server and changes no call to the node.
var gatewayCopies = []gatewayCopy{
	{file: "nginx.conf"},
	{file: "nginx.conf", recipes: "tls several-nodes pro-keys count-by-host cost browsers denial-json fail-closed-login cap-per-address"},
	{file: "nginx.conf", recipes: "plan-in-app denial-page fail-closed passwords"},
	{file: "Caddyfile"},
	{file: "Caddyfile", recipes: "tls-old-caddy several-nodes pro-keys count-by-host cost browsers denial-json fail-closed-login"},
	{file: "Caddyfile", recipes: "plan-in-app denial-page fail-closed cap-connections"},
	{file: "haproxy.cfg"},
	{file: "haproxy.cfg", recipes: haproxyRecipes},
	{file: "haproxy.cfg", recipes: haproxyRecipes, newScript: true},
	{file: "haproxy.cfg", recipes: otherHAProxyRecipes},
	{file: "haproxy.cfg", recipes: otherHAProxyRecipes, newScript: true},
	{file: "traefik.yaml"},
	{file: "traefik.yaml", recipes: "tls browsers load-balancer fail-closed plan-in-app"},
	{file: "envoy.yaml", recipes: "fail-closed cap-connections"},
	{file: "envoy-usage.yaml", recipes: "tls several-nodes count-by-host browsers fail-closed-login"},
}

const (
	haproxyRecipes      = "tls several-nodes pro-keys count-by-host cost browsers denial-json fail-closed-login cap-per-address"
	otherHAProxyRecipes = "plan-in-app denial-page fail-closed cap-connections"
)

func TestReleasedGatewayFilesAnswerAsBefore(t *testing.T) {
	t.Parallel()
	for i, c := range gatewayCopies {
		t.Run(fmt.Sprint(i, "-", c.file), func(t *testing.T) {
			before := gatewayCopy{file: c.file, recipes: c.recipes}.answers(t, released)
			require.Contains(t, before, "/paid: 402", "the gateway asks the node")
			assert.Equal(t, before, c.answers(t, current))
		})
	}
}

// answers runs the copy with a node of one build, and returns what clients get, also after the node has gone.
func (c gatewayCopy) answers(t *testing.T, binary string) string {
	t.Helper()
	ca := testenv.NewCA(t)
	node := c.startNode(t, binary, ca)
	gateway := c.start(t, node, ca)

	var text strings.Builder
	for _, key := range []string{"", "key-of-acme", "anna", "anna", "anna", "anna", "anna"} {
		text.WriteString(askGateway(t, gateway+"/items", key))
	}
	text.WriteString(askGateway(t, gateway+"/paid", ""))

	node.Kill()
	for _, path := range []string{"/items", "/login"} {
		status, _, _ := strings.Cut(askGateway(t, gateway+path, ""), "\n")
		fmt.Fprintln(&text, "without a node,", status)
	}
	return text.String()
}

func (c gatewayCopy) startNode(t *testing.T, binary string, ca *testenv.CA) *harness.Server {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.Symlink(binary, filepath.Join(dir, "weir")))
	if !strings.HasPrefix(c.recipes, "tls") {
		return guide.StartNode(t, dir, gatewayPolicies)
	}

	tokens := filepath.Join(dir, "tokens")
	require.NoError(t, os.WriteFile(tokens, []byte("gateway caller "+gatewayToken+"\n"), 0o600))
	cert, key := ca.Issue(t, time.Now().AddDate(0, 6, 0), "weir.internal")
	return guide.StartNode(t, dir, gatewayPolicies,
		"--tls-cert", cert, "--tls-key", key, "--auth", "required", "--secret", gatewayToken+gatewayToken, "--static-tokens", tokens)
}

// start applies the recipes with the release's own script, runs the gateway, and returns its URL.
func (c gatewayCopy) start(t *testing.T, node *harness.Server, ca *testenv.CA) string {
	t.Helper()
	folder := filepath.Join(source, "deploy/gateways")
	file := filepath.Join(t.TempDir(), c.file)
	require.NoError(t, os.WriteFile(file, []byte(guide.Read(t, filepath.Join(folder, c.file))), 0o600))
	if c.recipes != "" {
		run(t, filepath.Join(folder, "recipes/apply.sh"), slices.Insert(strings.Fields(c.recipes), 0, file)...)
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "served") }))
	t.Cleanup(server.Close)
	app := server.Listener.Addr().String()

	config := guide.Patient.Replace(string(guide.Read(t, file)))
	if c.file == "traefik.yaml" {
		config += harness.TraefikRoutes
	}
	config = strings.NewReplacer(
		"/etc/weir/ca.pem", ca.File, "CALLER_TOKEN", gatewayToken, "weir:8081", node.Addr, "weir-2:8081", node.Addr, "app:3000", app,
	).Replace(config)

	if strings.HasPrefix(c.file, "envoy") {
		envoy, err := testenv.Group(t).Envoy(t.Context(), "envoy", config, map[string]string{"weir:9081": node.GRPC, "weir-2:9081": node.GRPC, "app:3000": app})
		require.NoError(t, err)
		return "http://" + envoy.Addr
	}
	if c.newScript {
		folder = "../../../deploy/gateways"
	}
	return "http://" + guide.Proxy(t, filepath.Join(folder, c.file), config)
}

// manySeconds finds a wait, which shortens while the test runs.
var manySeconds = regexp.MustCompile(`(t=|Retry-After: |Seconds":)\d+`)

func askGateway(t *testing.T, url, key string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	require.NoError(t, err)
	req.Host = "shop.example"
	req.Header.Set("Origin", "https://app.example")
	if key != "" {
		req.Header.Set("X-Api-Key", key)
	}

	res, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	require.NoError(t, err)

	var text strings.Builder
	fmt.Fprintf(&text, "%s: %d\n%s\n", req.URL.Path, res.StatusCode, body)
	require.NoError(t, res.Header.WriteSubset(&text, map[string]bool{"Date": true, "Content-Length": true, "X-Envoy-Upstream-Service-Time": true}))
	return manySeconds.ReplaceAllString(text.String(), "${1}N")
}
