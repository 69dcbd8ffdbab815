//go:build interop

package clients_test

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/internal/test/testenv"
	"github.com/weirhq/weir/internal/test/testenv/guide"
)

// floodableGuide returns the TypeScript guide for a new node. The client keeps its default timeout, which a flood would exceed.
func floodableGuide(t *testing.T) guide.Page {
	t.Helper()
	page := typescript.guide(t)
	node := startNodes(t, &harness.Cluster{Binary: buildWeir(t)}, 1, page.Blocks(t, "yaml")[0])[0]
	return page.Replace("localhost:8081", node.Addr)
}

func TestInteropAGuardHoldsUnderAFlood(t *testing.T) {
	page := floodableGuide(t)
	guard := "app.use((request, _, next) => { request.user = { id: 'anna' }; next(); });\n" + page.Section(t, "Guards and resolvers").Blocks(t, "js")[0]
	_, app := typescript.serve(t, page.Section(t, "Express").Replace("app.use(rateLimit(weir));", guard, `"127.0.0.1")`, `"127.0.0.1").keepAliveTimeout = 600_000`))

	assert.Equal(t, 30, load{path: "/search"}.play(t, openConnections(t, app, 2000, 1)).served)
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

func (p npmProject) serveNext(t *testing.T) (app *harness.Process, address string) {
	t.Helper()
	const offline = "NEXT_TELEMETRY_DISABLED=1"
	run(t, shell(t, string(p), "node_modules/.bin/next build", offline))

	port := strconv.Itoa(testenv.Port(t))
	cmd := shell(t, string(p), "node_modules/.bin/next start --hostname 127.0.0.1 --keepAliveTimeout 600000 --port "+port, offline)
	app, err := testenv.Group(t).Start(harness.Program{Name: "next", Args: cmd.Args, Env: cmd.Env, Dir: cmd.Dir})
	require.NoError(t, err)
	require.NoError(t, app.AwaitListener(t.Context(), "127.0.0.1:"+port))
	return app, "127.0.0.1:" + port
}

func TestInteropNextAndJest(t *testing.T) {
	project := newNPMProject(t)
	page := floodableGuide(t)
	proxy := page.Section(t, "Next.js").Blocks(t, "js")[0]

	t.Run("Jest's defaults", func(t *testing.T) {
		project.save(t, "limit.test.js", page.Section(t, "Test your app").Blocks(t, "js")[0])
		assert.Contains(t, run(t, shell(t, string(project), "node_modules/.bin/jest")), "1 passed")
	})

	t.Run("proxy.js holds", func(t *testing.T) {
		project.save(t, "proxy.js", proxy)
		_, address := project.serveNext(t)
		assert.Equal(t, 2, load{path: "/reports", key: "flood"}.play(t, openConnections(t, address, 1000, 1)).served)
		page.Section(t, "Try it").Replace("localhost:8000", address).Run(t)
	})

	t.Run("middleware.js warns", func(t *testing.T) {
		project.save(t, "middleware.js", proxy)
		app, address := project.serveNext(t)
		assert.Regexp(t, "^200", curl(t, address+"/wide"))
		log, err := app.Log()
		require.NoError(t, err)
		assert.Regexp(t, `weir: the edge runtime.*proxy\.js.*runtime: "nodejs"`, log)
	})
}
