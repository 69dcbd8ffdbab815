package main

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/internal/test/testenv"
	"github.com/weirhq/weir/internal/test/testenv/guide"
)

// homeServers runs weir serve without --snapshot, as one user on one database.
type homeServers struct {
	*billedCluster
	home     string
	postgres *harness.Postgres
	redis    *harness.Redis
}

func newHomeServers(t *testing.T) *homeServers {
	t.Helper()
	t.Parallel()
	if testing.Short() {
		t.Skip("needs PostgreSQL and Redis")
	}
	cluster := harness.Cluster{Group: testenv.Group(t), Binary: filepath.Join(guide.Build(t, "cmd/weir"), "weir")}
	h := &homeServers{billedCluster: &billedCluster{t: t, Cluster: cluster}, home: filepath.Join(cluster.Dir, "home")}

	var err error
	h.postgres, err = h.Postgres(t.Context(), harness.Host{})
	require.NoError(t, err)
	h.redis, err = h.Redis(t.Context(), harness.RedisOptions{Name: "redis"})
	require.NoError(t, err)
	return h
}

// serve returns the node of a new process, and the URL of its coordinator.
func (h *homeServers) serve(name string) (node *harness.Server, server string) {
	t := h.t
	t.Helper()
	listen := testenv.Address(t)
	coordinator := testenv.Address(t)
	process, err := h.Start(harness.Program{Name: name, Env: []string{"HOME=" + h.home}, Args: []string{
		h.Binary, "serve", "--name", name, "--postgres", h.postgres.URL, "--redis", h.redis.Addr, "--store-deadline", "5s",
		"--listen", listen, "--grpc", testenv.Address(t), "--gossip", testenv.Address(t),
		"--coordinator-listen", coordinator, "--coordinator-gossip", testenv.Address(t),
	}})
	require.NoError(t, err)
	require.NoError(t, process.AwaitURL(t.Context(), "http://"+coordinator+"/readyz"))

	// The log continues that of earlier processes with this name.
	if token := regexp.MustCompile(`(?s).*WEIR_TOKEN=(\w+)`).FindStringSubmatch(logOf(t, process)); token != nil {
		h.Token = token[1]
	}
	return &harness.Server{Process: process, URL: "http://" + listen}, "http://" + coordinator
}

func (h *homeServers) applyQuota(node *harness.Server, server, id string) {
	h.t.Helper()
	apply := h.Command(h.t.Context(), "policy", "apply", "-f", "-", "--server", server)
	apply.Stdin = strings.NewReader(`policies: [{ id: ` + id + `, key: customer, algorithm: quota, limit: 1000, period: lifetime, onStoreFailure: local }]`)
	require.NoError(h.t, harness.Run(apply, io.Discard))
	h.awaitOutput("explain customer=acme --server "+node.URL, id)
}

func TestServeBillsAfterAStopWithoutBothStores(t *testing.T) {
	h := newHomeServers(t)
	first, server := h.serve("first")
	h.applyQuota(first, server, "calls")
	second, _ := h.serve("second")
	require.NoError(t, second.AwaitReady(t.Context()))
	secret := regexp.MustCompile(`file=(\S+/weir/cluster.secret)`).FindStringSubmatch(logOf(t, first.Process))
	require.NotNil(t, secret, "the snapshot has not moved the secret")
	before, err := os.ReadFile(secret[1])
	require.NoError(t, err)

	h.redis.Kill()
	h.postgres.Kill()
	for i := range 10 {
		require.True(t, h.admits([]*harness.Server{first, first, second}[i%3], 1))
	}
	first.Stop()
	second.Stop()

	require.NoError(t, h.postgres.Start())
	h.restart(h.redis)
	_, server = h.serve("first")
	h.serve("second")
	h.awaitOutput("usage export --format json --server "+server, `(?s)^\[.*"used": ?10,.*\]\s*$`)

	after, err := os.ReadFile(secret[1])
	require.NoError(t, err)
	assert.Equal(t, before, after)
}

func TestServeLeavesTheSnapshotOfAReplacedDatabase(t *testing.T) {
	h := newHomeServers(t)
	node, server := h.serve("weir")
	h.applyQuota(node, server, "plan-0")

	for _, c := range []struct {
		policy   string
		migrated bool
	}{{"plan-1", false}, {"plan-2", true}} {
		node.Stop()
		_, err := h.redis.Do(t.Context(), "FLUSHALL")
		require.NoError(t, err)
		_, err = harness.Output(harness.PostgresCommand(t.Context(), "psql", h.postgres.URL, "-c", "DROP SCHEMA public CASCADE; CREATE SCHEMA public"))
		require.NoError(t, err)
		if c.migrated {
			h.Database = h.postgres.URL
			require.NoError(t, h.Migrate(t.Context()))
		}

		node, server = h.serve("weir")
		h.applyQuota(node, server, c.policy)

		kept := regexp.MustCompile(`(?s:.*)has been replaced.* file=(\S+)`).FindStringSubmatch(logOf(t, node.Process))
		require.NotNil(t, kept)
		assert.FileExists(t, kept[1])
	}
}
