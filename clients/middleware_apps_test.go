//go:build interop

package clients_test

import (
	"crypto/rand"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/internal/test/testenv"
	"github.com/weirhq/weir/internal/test/testenv/guide"
	"github.com/weirhq/weir/middleware"
)

// middlewareApp starts a process of an app, and returns its address.
type middlewareApp func(t *testing.T, node *harness.Server) string

// nodeJSApp is a file of testdata/node. It knows the node by a host name.
func nodeJSApp(file string) middlewareApp {
	return func(t *testing.T, node *harness.Server) string {
		t.Helper()
		dir := t.TempDir()
		require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/node")))
		require.NoError(t, os.Symlink(workspace(t, "typescript/node_modules"), filepath.Join(dir, "node_modules")))
		require.NoError(t, syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600))

		port := strconv.Itoa(testenv.Port(t))
		url := strings.Replace(node.URL, "127.0.0.1", "localhost", 1)
		guide.Serve(t, shell(t, dir, "node "+file, "WEIR="+url, "PORT="+port, "PIPE=pipe"), "127.0.0.1:"+port)
		return "127.0.0.1:" + port
	}
}

func goApp(t *testing.T, node *harness.Server) string {
	t.Helper()
	limiter := middleware.New(middleware.Config{Node: middleware.Dial(node.URL)})
	server := httptest.NewServer(limiter.HTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slot/sized" {
			w.Header().Set("Content-Length", "2")
		}
		_, _ = io.WriteString(w, "ab")
		if r.URL.Path != "/slot/plain" {
			_ = http.NewResponseController(w).Flush()
		}
	})))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func TestInteropMiddlewareApps(t *testing.T) {
	node := startNodes(t, &harness.Cluster{Binary: buildWeir(t)}, 1, `x-common: &common { key: apiKey, onStoreFailure: local }
policies:
  - { <<: *common, id: slot, match: { route: /slot/* }, algorithm: concurrency, limit: 1 }
  - { <<: *common, id: ten, match: { route: /ten }, limit: 10/day }
  - { <<: *common, id: bill, match: { route: /bill/* }, unit: calls, algorithm: quota, period: lifetime, limit: 1000 }`)[0]

	for name, app := range map[string]middlewareApp{"Express": nodeJSApp("express.mjs"), "Hono": nodeJSApp("hono.mjs"), "Go": goApp} {
		t.Run(name+"/sequential caller", func(t *testing.T) { app.testSequentialCaller(t, node) })
		t.Run(name+"/burst after an outage", func(t *testing.T) { app.testBurstAfterOutage(t, node) })
		if name != "Go" {
			t.Run(name+"/full thread pool", func(t *testing.T) { app.testFullThreadPool(t, node) })
			t.Run(name+"/broken stream", func(t *testing.T) { app.testBrokenStream(t, node) })
		}
	}
}

func (app middlewareApp) testSequentialCaller(t *testing.T, node *harness.Server) {
	const releaseWait = 50 * time.Millisecond
	processes := append(openConnections(t, app(t, node), 1, 1), openConnections(t, app(t, node), 1, 1)...)
	for _, path := range []string{"/slot/plain", "/slot/stream", "/slot/sized"} {
		key := rand.Text()
		denied := 0
		for i := range 500 {
			r := processes[i%2].get(path, key)
			require.NoError(t, r.err)
			if !r.served {
				denied++
			}
			if r.took >= releaseWait { // on a busy machine, the slot may rightly still be taken
				key = rand.Text()
			}
		}
		assert.Zero(t, denied, path)
	}
}

func (app middlewareApp) testBurstAfterOutage(t *testing.T, node *harness.Server) {
	connections := openConnections(t, app(t, node), 100, 1)
	spend := load{path: "/ten", key: rand.Text()}
	require.Equal(t, 10, spend.play(t, connections[:20]).served)

	node.Pause()
	assert.Equal(t, 10, spend.play(t, connections[:10]).served, "these open the circuit breaker")
	node.Resume()
	time.Sleep(2 * time.Second)

	assert.Zero(t, spend.play(t, connections).served)
}

func (app middlewareApp) testFullThreadPool(t *testing.T, node *harness.Server) {
	address := app(t, node)
	require.Regexp(t, "^200", curl(t, address+"/fill-pool"))
	connections := make([]connection, 100)
	for i := range connections {
		var err error
		connections[i], err = dialApp(t, address, net.IPv4(127, 0, 0, 1))
		require.NoError(t, err)
	}

	assert.Equal(t, 10, load{path: "/ten", key: rand.Text()}.play(t, connections).served, "on a new client")
	time.Sleep(5 * time.Second) // the connections to the node close
	assert.Equal(t, 10, load{path: "/ten", key: rand.Text()}.play(t, connections).served, "on a new connection")
}

func (app middlewareApp) testBrokenStream(t *testing.T, node *harness.Server) {
	address := app(t, node)
	key := rand.Text()
	for _, c := range openConnections(t, address, 10, 1) {
		c.get("/bill/broken", key)
	}

	left := 1000
	require.Eventually(t, func() bool {
		left--
		return strings.Contains(curl(t, "-H", "X-Api-Key: "+key, address+"/bill/whole"), ";r="+strconv.Itoa(left))
	}, 30*time.Second, 100*time.Millisecond, "only whole responses are billed")
}
