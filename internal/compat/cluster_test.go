//go:build compat

package compat

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/testenv"
)

var released, current string

func TestMain(m *testing.M) {
	flag.StringVar(&released, "released", "", "path of the released weir binary")
	flag.StringVar(&current, "current", "", "path of the current weir binary")
	testenv.Main(m)
}

// run runs a command that must succeed and returns its standard output.
func run(t *testing.T, binary string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), binary, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(t, err, "%s: %s", cmd, &stderr)
	return strings.TrimSpace(string(out))
}

// cluster is an installation. Its database, Redis servers and snapshots outlive its processes.
type cluster struct {
	postgres, snapshots, token string
	redis                      map[string]string // address by region
	servers                    []*server
}

type server struct {
	*testenv.Process
	weirv1connect.LimiterServiceClient
	name, url, gossip, grpc string
}

// newCluster creates the database with the released binary.
func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{postgres: testenv.Postgres(t), snapshots: t.TempDir(), redis: map[string]string{}}
	run(t, released, "migrate", "--postgres", c.postgres)
	return c
}

func (c *cluster) start(t *testing.T, binary, name string, args ...string) *server {
	t.Helper()
	addr := testenv.Address(t)
	s := &server{name: name, url: "http://" + addr, gossip: testenv.Address(t)}
	s.LimiterServiceClient = weirv1connect.NewLimiterServiceClient(http.DefaultClient, s.url)
	args = append(args, "--name", name, "--listen", addr, "--gossip", s.gossip, "--secret", "compat", "--report-interval", "1h")
	for _, other := range c.servers {
		args = append(args, "--join", other.gossip)
	}
	s.Process = testenv.StartProcess(t, exec.CommandContext(t.Context(), binary, args...), addr)
	s.get(t, "/livez")
	c.servers = append(c.servers, s)
	return s
}

func (c *cluster) coordinator(t *testing.T, binary, name string) *server {
	t.Helper()
	return c.start(t, binary, name, "coordinator", "--postgres", c.postgres)
}

// node starts a node whose name is REGION-SUFFIX.
func (c *cluster) node(t *testing.T, binary, name string, coordinator *server) *server {
	t.Helper()
	region, _, _ := strings.Cut(name, "-")
	if c.redis[region] == "" {
		c.redis[region] = testenv.Redis(t).Addr
	}
	grpc := testenv.Address(t)
	s := c.start(t, binary, name, "regional", "--region", region, "--grpc", grpc, "--coordinator", coordinator.url,
		"--redis", c.redis[region], "--store-deadline", "1s", "--snapshot", filepath.Join(c.snapshots, name))
	s.grpc = "http://" + grpc
	return s
}

// admin runs a command against a coordinator. The first call creates the admin token.
func (c *cluster) admin(t *testing.T, binary string, coordinator *server, command string) string {
	t.Helper()
	if c.token == "" {
		c.token = run(t, binary, "token", "create", "root", "--role", "admin", "--server", coordinator.url)
	}
	return run(t, binary, append(strings.Fields(command), "--server", coordinator.url, "--token", c.token)...)
}

func (s *server) get(t *testing.T, path string) string {
	t.Helper()
	_, body := send(t, http.DefaultClient, "GET "+s.url+path, "", "")
	return body
}

// send returns the status of "METHOD URL", with the gRPC status if there is one, and the body.
func send(t *testing.T, client *http.Client, route, contentType, body string) (status, reply string) {
	t.Helper()
	method, url, _ := strings.Cut(route, " ")
	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	require.NoError(t, err)
	req.Header.Set("Content-Type", contentType)
	res, err := client.Do(req)
	require.NoError(t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	require.NoError(t, err)
	if code := res.Header.Get("Grpc-Status") + res.Trailer.Get("Grpc-Status"); code != "" {
		return "grpc " + code, string(text)
	}
	return res.Status, string(text)
}

func awaitRegions(t *testing.T, regions int, nodes ...*server) {
	t.Helper()
	for _, n := range nodes {
		region, _, _ := strings.Cut(n.name, "-")
		want := fmt.Sprintf("weir_regions{region=%q} %d\n", region, regions)
		require.Eventually(t, func() bool { return strings.Contains(n.get(t, "/metrics"), want) }, time.Minute, 50*time.Millisecond, n.name)
	}
}

func awaitRevision(t *testing.T, revision int64, nodes ...*server) {
	t.Helper()
	for _, n := range nodes {
		require.Eventually(t, func() bool {
			res, _ := n.Check(t.Context(), &weirv1.CheckRequest{})
			return res.GetRevision() == revision
		}, time.Minute, 20*time.Millisecond, n.name)
	}
}

// customer returns attributes that match one policy of testdata/policies.yaml.
func customer(policy, name string) map[string]string {
	return map[string]string{"policy": policy, "customer": name}
}

// admitted sends checks to the nodes in turn and counts those that pass.
func admitted(t *testing.T, checks int, attributes map[string]string, nodes ...*server) (passed int) {
	t.Helper()
	for i := range checks {
		node := nodes[i%len(nodes)]
		res, err := node.Check(t.Context(), &weirv1.CheckRequest{Attributes: attributes})
		require.NoError(t, err, node.name)
		require.NotEqual(t, "failure-mode", res.GetDecisions()[0].GetSource(), node.name)
		if res.GetAllowed() {
			passed++
		}
	}
	return passed
}
