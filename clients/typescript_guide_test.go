//go:build interop

package clients_test

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/internal/test/testenv"
	"github.com/weirhq/weir/internal/test/testenv/guide"
)

// floodableGuide returns the TypeScript guide for a new region. The client keeps the guide's
// timeout, which a flood would exceed.
func floodableGuide(t *testing.T) *secured {
	t.Helper()
	return typescript.in(t, startSecuredRegion(t, buildWeir(t), 2, typescript.guide(t).Blocks(t, "yaml")[0]))
}

func TestInteropAGuardHoldsUnderAFlood(t *testing.T) {
	s := floodableGuide(t)
	guard := s.withClient(t, "Guards and resolvers", "In production")
	_, app := s.serve(t, guard.Replace(`"127.0.0.1")`, `"127.0.0.1").keepAliveTimeout = 600_000`), s.env...)

	assert.Equal(t, 30, load{path: "/search"}.play(t, openConnections(t, app, 2000, 1)).served)
}

// These tests concern the parts of Node.js that change between its versions.
func TestInteropNodeJSVersions(t *testing.T) {
	t.Parallel()
	node := testNode(t)

	for _, version := range []string{"OLDEST", "NEWEST"} {
		t.Run(version, func(t *testing.T) {
			command := `"$WEIR_TEST_` + version + `_NODEJS" --test build/{thread-pool,responses,last-byte,fake}.test.js`
			run(t, shell(t, workspace(t, "typescript"), command, node))
		})
	}
}

// serveRecipe serves a section's recipe, with a node of its own that has these policies.
func serveRecipe(t *testing.T, section guide.Page, policies string) (address string) {
	t.Helper()
	node := startNodes(t, &harness.Cluster{Binary: buildWeir(t)}, 1, policies)[0]
	_, address = typescript.serve(t, section.Replace(`"localhost:8081"`, strconv.Quote(node.Addr)+", "+typescript.patient))
	return address
}

func TestInteropNodeJSSignedInUsers(t *testing.T) {
	t.Parallel()
	policies := guide.Read(t, "../docs/clients.md").Replace("1200/min, burst 300", "5/day").Blocks(t, "yaml")[0] +
		"  - { id: plan, match: { customer: acme }, key: user, limit: 2/day, onStoreFailure: local }"

	for _, framework := range typescript.frameworks {
		t.Run(framework, func(t *testing.T) {
			app := serveRecipe(t, typescript.guide(t).Section(t, "Signed-in users in "+framework), policies)
			get := func(token string) string {
				got := curl(t, "-H", "Authorization: Bearer "+token, app+"/reports")
				return regexp.MustCompile(`;t=\d+`).ReplaceAllString(got, "")
			}

			assert.Equal(t, `401 "address";r=4`, get("wrong"))
			assert.Equal(t, `200 "plan";r=1, "address";r=3`, get("anna"))
			assert.Equal(t, `200 "plan";r=0, "address";r=2`, get("anna"))
			assert.Equal(t, `429 "plan";r=0, "address";r=1`, get("anna"))
			assert.Equal(t, `401 "address";r=0`, get("wrong"))
			assert.Equal(t, `429 "address";r=0`, get("wrong"))
		})
	}
}

func TestInteropNodeJSStreamsSettleAfterAHangUp(t *testing.T) {
	t.Parallel()
	const general = "app.use(rateLimit(weir, { attributes"
	const look = `app.get("/left", async (_, response) => response.set((await weir.look({ job: "chat" }, { costs: { tokens: 0 } })).headers).end());`
	const untilHangUp = `new Promise((resolve) => response.once("close", resolve))`
	section := typescript.guide(t).Section(t, "Streams").Replace(general, look+general, "generate()", "generate(response)", "setTimeout(100)", untilHangUp)
	app := serveRecipe(t, section, `policies:
  - { id: chat, match: { job: chat }, unit: tokens, algorithm: quota, period: lifetime, limit: 20000, onStoreFailure: local }`)

	for range 10 {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+app+"/chat", http.NoBody)
		require.NoError(t, err)
		request.Header.Set("Authorization", "Bearer anna")
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)

		_, err = io.CopyN(io.Discard, response.Body, 30)
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
	}

	require.Eventually(t, func() bool {
		return strings.Contains(curl(t, "-H", "Authorization: Bearer anna", app+"/left"), ";r=19700")
	}, time.Minute, 50*time.Millisecond, "300 tokens are billed")
}

// npmProject is a directory with Next.js, Jest and the built package. They are too large for the client's own lock file.
type npmProject string

func newNPMProject(t *testing.T) npmProject {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS("testdata/next")))
	run(t, shell(t, dir, "npm install --prefer-offline --ignore-scripts --no-audit --no-fund "+workspace(t, "../dist/*.tgz")))
	return npmProject(dir)
}

// save adds a file until the test ends.
func (p npmProject) save(t *testing.T, name, code string) {
	t.Helper()
	file := filepath.Join(string(p), name)
	require.NoError(t, os.WriteFile(file, []byte(code), 0o600))
	t.Cleanup(func() { _ = os.Remove(file) })
}

func (p npmProject) serveNext(t *testing.T, env []string) (app *harness.Process, address string) {
	t.Helper()
	const offline = "NEXT_TELEMETRY_DISABLED=1"
	run(t, shell(t, string(p), "node_modules/.bin/next build", offline))

	port := strconv.Itoa(testenv.Port(t))
	cmd := shell(t, string(p), "node_modules/.bin/next start --hostname 127.0.0.1 --keepAliveTimeout 600000 --port "+port, append(env, offline)...)
	app, err := testenv.Group(t).Start(harness.Program{Name: "next", Args: cmd.Args, Env: cmd.Env, Dir: cmd.Dir})
	require.NoError(t, err)
	require.NoError(t, app.AwaitListener(t.Context(), "127.0.0.1:"+port))
	return app, "127.0.0.1:" + port
}

func TestInteropNextAndJest(t *testing.T) {
	project := newNPMProject(t)
	s := floodableGuide(t)
	page := s.page
	proxy := s.withClient(t, "Next.js", "In production").Blocks(t, "js")[0]

	t.Run("Jest's defaults", func(t *testing.T) {
		project.save(t, "limit.test.js", page.Section(t, "Test your app").Blocks(t, "js")[0])
		assert.Contains(t, run(t, shell(t, string(project), "node_modules/.bin/jest")), "1 passed")
	})

	t.Run("proxy.js holds", func(t *testing.T) {
		project.save(t, "proxy.js", proxy)
		_, address := project.serveNext(t, s.env)
		assert.Equal(t, 2, load{path: "/reports", key: "flood"}.play(t, openConnections(t, address, 1000, 1)).served)
		page.Section(t, "Try it").Replace("localhost:8000", address).Run(t)
	})

	t.Run("middleware.js warns", func(t *testing.T) {
		project.save(t, "middleware.js", proxy)
		app, address := project.serveNext(t, s.env)
		assert.Regexp(t, "^200", curl(t, address+"/wide"))
		log, err := app.Log()
		require.NoError(t, err)
		assert.Regexp(t, `weir: the edge runtime.*proxy\.js.*runtime: "nodejs"`, log)
	})
}
