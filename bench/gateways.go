package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/internal/test/harness"
)

// gateway is a program and its shipped configuration.
type gateway struct{ name, file string }

var (
	nginxGateway   = gateway{"nginx", "deploy/gateways/nginx.conf"}
	caddyGateway   = gateway{"Caddy", "deploy/gateways/Caddyfile"}
	haproxyGateway = gateway{"HAProxy", "deploy/gateways/haproxy.cfg"}
	traefikGateway = gateway{"Traefik", "deploy/gateways/traefik.yaml"}
	envoyGateway   = gateway{"Envoy", "deploy/gateways/envoy.yaml"}

	gateways = []gateway{nginxGateway, caddyGateway, haproxyGateway, traefikGateway, envoyGateway}
)

// nodeLine finds the lines that nginx, HAProxy and Envoy need once for each node.
var nodeLine = regexp.MustCompile(`(?m)^ *(server weir|- endpoint: .*address: weir,).*\n`)

// start runs the shipped file with nothing changed but its addresses, and returns the gateway's. Traefik takes one node only.
func (g gateway) start(t *lab.Trial, nodes []lab.Node, app *countingApp) string {
	config := nodeLine.ReplaceAllStringFunc(t.Read(g.file), func(line string) string {
		var lines strings.Builder
		for _, n := range nodes {
			lines.WriteString(strings.NewReplacer("weir:8081", n.Addr, "weir", n.Name).Replace(line))
		}
		return lines.String()
	})
	appAddr := app.Listener.Addr().String()
	if g == envoyGateway {
		upstreams := map[string]string{"app:3000": appAddr}
		for _, n := range nodes {
			upstreams[n.Name+":9081"] = n.GRPC
		}
		e, err := t.Group().Envoy(t.Ctx, "envoy", config, upstreams)
		t.Must(err)
		return e.Addr
	}
	if g == traefikGateway {
		config += harness.TraefikRoutes
	}
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.Addr)
	}
	config = strings.NewReplacer("weir:8081", strings.Join(addrs, " "), "app:3000", appAddr).Replace(config)
	addr, err := t.Group().Proxy(t.Ctx, harness.ProxyOptions{File: g.file, Config: config})
	t.Must(err)
	return addr
}

// countingApp is the app behind a gateway. It counts requests by their User-Agent.
type countingApp struct {
	*httptest.Server
	mu     sync.Mutex
	counts map[string]int
}

func startCountingApp() *countingApp {
	app := &countingApp{counts: map[string]int{}}
	app.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		app.mu.Lock()
		defer app.mu.Unlock()
		app.counts[r.UserAgent()]++
		fmt.Fprint(w, "ok")
	}))
	return app
}

func (a *countingApp) reachedBy(agent string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.counts[agent]
}
