package main

import (
	"crypto/rand"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/internal/test/testenv"
	"github.com/weirhq/weir/internal/test/testenv/guide"
)

const keyPolicy = `[{ id: api, match: { plan: free }, key: apiKey, onMissingKey: skip, limit: 30/day, onStoreFailure: closed }]`

// runningProxy is a weir proxy that records every trace in its log.
type runningProxy struct {
	*harness.Process
	t             *testing.T
	listen, admin string
}

func runProxy(t *testing.T, flags ...string) *runningProxy {
	t.Helper()
	p := &runningProxy{t: t, listen: testenv.Address(t), admin: testenv.Address(t)}
	command := []string{filepath.Join(guide.Build(t, "cmd/weir"), "weir"), "proxy", "--listen", p.listen, "--admin-listen", p.admin, "--shutdown-delay=0s"}

	var err error
	p.Process, err = testenv.Group(t).Start(harness.Program{
		Name: "proxy", Args: append(command, flags...),
		Env: []string{"WEIR_LOG_LEVEL=debug", "OTEL_TRACES_EXPORTER=console", "OTEL_TRACES_SAMPLER=always_on"},
	})
	require.NoError(t, err)
	require.NoError(t, p.AwaitURL(t.Context(), "http://"+p.admin+"/livez"))
	return p
}

// proxyAnswer is a response whose body is closed.
type proxyAnswer struct {
	status int
	header http.Header
	closes bool
}

func (p *runningProxy) get(target string, header http.Header) proxyAnswer {
	p.t.Helper()
	request, err := http.NewRequestWithContext(p.t.Context(), http.MethodGet, "http://"+target, http.NoBody)
	require.NoError(p.t, err)
	request.Header = header

	response, err := http.DefaultTransport.RoundTrip(request)
	require.NoError(p.t, err)
	defer response.Body.Close()
	return proxyAnswer{response.StatusCode, response.Header, response.Close}
}

func (p *runningProxy) status(path string) int { return p.get(p.admin+path, http.Header{}).status }

func (p *runningProxy) awaitStatus(path string, want int) {
	p.t.Helper()
	testenv.Within(p.t, 30*time.Second, func() bool { return p.status(path) == want })
}

func (p *runningProxy) counts() bool {
	p.t.Helper()
	got := p.get(p.listen, http.Header{"X-Api-Key": {rand.Text()}})
	require.Equal(p.t, http.StatusOK, got.status)
	return got.header.Get("RateLimit") != ""
}

func TestProxyIsNotReadyUntilItsTokenIsAccepted(t *testing.T) {
	t.Parallel()
	const token = "caller-0123456789abcdefghij"
	const wrong = "unknown-0123456789abcdefghij"
	const reader = "viewer-0123456789abcdefghij"
	tokens := filepath.Join(t.TempDir(), "tokens")
	replaceFile(t, tokens, "proxy caller "+token+"\ndashboard viewer "+reader)
	node := guide.StartNodeOn(t, testenv.Redis(t).Addr, guide.Build(t, "cmd/weir"), keyPolicy, "--auth", "required", "--secret", harness.Secret, "--static-tokens", tokens)
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer app.Close()

	requireRefused := func(t *testing.T, flags ...string) *runningProxy {
		t.Helper()
		p := runProxy(t, append(flags, "--app", app.URL, "--node", node.URL)...)
		awaitLog(t, p.Process, "a node refuses the token")
		assert.Equal(t, http.StatusServiceUnavailable, p.status("/readyz"))
		assert.Equal(t, http.StatusServiceUnavailable, p.status("/readyz/app"))
		assert.False(t, p.counts())

		var out strings.Builder
		assert.NotZero(t, newCLI(nil, io.Discard, &out).run(t.Context(), []string{"health", "--admin-listen", p.admin}))
		assert.Contains(t, out.String(), "not ready: a node refuses the token")
		return p
	}

	t.Run("none", func(t *testing.T) { requireRefused(t) })
	t.Run("another role", func(t *testing.T) { requireRefused(t, "--token", reader) })

	t.Run("wrong, right, and wrong again", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "token")
		replaceFile(t, file, wrong)
		p := requireRefused(t, "--token-file", file)

		replaceFile(t, file, token)
		p.awaitStatus("/readyz", http.StatusOK)
		testenv.Within(t, 30*time.Second, p.counts)

		replaceFile(t, file, wrong)
		testenv.Within(t, 30*time.Second, func() bool { return !p.counts() })
		assert.Equal(t, http.StatusOK, p.status("/readyz"))
	})

	t.Run("no node answers", func(t *testing.T) {
		runProxy(t, "--app", app.URL, "--node", "http://"+testenv.Address(t)).awaitStatus("/readyz", http.StatusOK)
	})
}

func TestProxyBeforeAnAppOnASocket(t *testing.T) {
	t.Parallel()
	const key = "key-that-no-log-shows"
	node := guide.StartNodeOn(t, testenv.Redis(t).Addr, guide.Build(t, "cmd/weir"), keyPolicy)
	socket := filepath.Join(t.TempDir(), "s")
	p := runProxy(t, "--app", "unix:"+socket, "--node", node.URL, "--key-query", "api_key", "--skip-check", "GET /healthz,/static/*")

	p.awaitStatus("/readyz", http.StatusOK)
	assert.Equal(t, http.StatusServiceUnavailable, p.status("/readyz/app"))
	assert.Equal(t, http.StatusBadGateway, p.get(p.listen+"/?api_key="+key, http.Header{}).status)

	l, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
	require.NoError(t, err)
	app := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ReadHeaderTimeout: time.Minute}}
	app.Start()
	defer app.Close()

	assert.Equal(t, http.StatusOK, p.status("/readyz/app"))
	assert.Empty(t, p.get(p.listen+"/static/a?api_key="+key, http.Header{}).header.Get("RateLimit"))
	assert.Contains(t, p.get(p.listen+"/static/../a?api_key="+key, http.Header{}).header.Get("RateLimit"), "r=28")

	p.Stop()
	log := logOf(t, p.Process)
	assert.Contains(t, log, "the app did not answer")
	assert.Contains(t, log, `"SpanID"`)
	assert.NotContains(t, log, key)
}

func TestAStoppingProxyEndsEachConnectionWithAResponse(t *testing.T) {
	t.Parallel()
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "websocket" {
			w.Header().Set("Connection", "Upgrade")
			w.Header().Set("Upgrade", "websocket")
			w.WriteHeader(http.StatusSwitchingProtocols)
		}
	}))
	defer app.Close()
	p := runProxy(t, "--app", app.URL, "--node", "http://"+testenv.Address(t), "--shutdown-delay=5m", "--shutdown-grace=6m")
	defer p.Kill()
	offer := func(protocol string) proxyAnswer {
		return p.get(p.listen, http.Header{"Connection": {"Upgrade"}, "Upgrade": {protocol}})
	}

	p.awaitStatus("/readyz/app", http.StatusOK)
	assert.False(t, p.get(p.listen, http.Header{}).closes)

	p.Signal(syscall.SIGTERM)
	p.awaitStatus("/readyz/app", http.StatusServiceUnavailable)
	assert.True(t, p.get(p.listen, http.Header{}).closes)
	assert.True(t, offer("h2c").closes)

	socket := offer("websocket")
	assert.Equal(t, http.StatusSwitchingProtocols, socket.status)
	assert.Equal(t, []string{"Upgrade"}, socket.header["Connection"])
}
