package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
)

// cluster is PostgreSQL, a coordinator in us, and the regions us, eu and ap, each with a Redis and two nodes.
type cluster struct {
	processes
	network
	binaries
	postgres          string // name of the container
	coordinator, seed string // addresses for HTTP and gossip
	cliEnv            []string
	redisPorts        map[string]string // by region
	nodes             []node            // that are alive
	customers         []*customer
}

type node struct {
	weirv1connect.LimiterServiceClient
	name, region, address string
}

// withCluster runs an experiment on a new cluster and returns its first failure.
func withCluster(ctx context.Context, b binaries, experiment func(context.Context, *cluster)) error {
	dir, err := os.MkdirTemp("", "weir-quota-")
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	c := &cluster{
		processes: processes{dir: dir, fail: fail, running: map[string]*exec.Cmd{}},
		binaries:  b, postgres: filepath.Base(dir), redisPorts: map[string]string{},
	}
	c.startCoordinator(ctx)
	c.addRegions(ctx, "us", "eu", "ap")
	experiment(ctx, c)
	c.kill(slices.Collect(maps.Keys(c.running))...)
	c.docker(context.WithoutCancel(ctx), "rm", "--force", "--volumes", c.postgres)
	if err := context.Cause(ctx); err != nil {
		return fmt.Errorf("%w (logs in %s)", err, dir)
	}
	return os.RemoveAll(dir)
}

func (c *cluster) startCoordinator(ctx context.Context) {
	database := freeAddress(ctx)
	// The image's own entry point turns fsync off and keeps the data in memory.
	c.docker(ctx, "run", "--detach", "--name", c.postgres, "--publish", database+":5432", "--entrypoint", "/usr/lib/postgresql/15/bin/postgres",
		"weir/test-postgres:15", "-D", "/tmp/pgdata", "-h", "*", "-k", "/tmp")
	url := "postgres://postgres@" + database + "/postgres?sslmode=disable"
	c.coordinator, c.seed = freeAddress(ctx), freeAddress(ctx)
	c.cliEnv = []string{"WEIR_SERVER=http://" + c.coordinator}
	c.await(ctx, "PostgreSQL", func() bool { return c.weir(ctx, "migrate", "--postgres", url).Run() == nil })
	c.start(ctx, "coordinator", c.serverEnv(ctx, "us"), c.current, "coordinator", "--name", "coordinator", "--postgres", url, "--listen", c.coordinator, "--gossip", c.seed)
	c.await(ctx, "the coordinator", func() bool { return metric(ctx, c.coordinator, "go_goroutines") > 0 })
	c.cliEnv = append(c.cliEnv, "WEIR_TOKEN="+c.output(c.weir(ctx, "token", "create", "driver", "--role", "admin")))
}

func (c *cluster) serverEnv(ctx context.Context, region string) []string {
	return []string{"HTTP_PROXY=" + c.proxy(ctx, region), "WEIR_SECRET=quota-driver-secret-0123456789abcdef"}
}

func (c *cluster) addRegions(ctx context.Context, regions ...string) {
	for _, region := range regions {
		_, c.redisPorts[region], _ = strings.Cut(freeAddress(ctx), ":")
		c.startRedis(ctx, region)
		c.startNode(ctx, c.current, region, region+"-1")
		c.startNode(ctx, c.current, region, region+"-2")
	}
	c.awaitGossip(ctx)
}

func (c *cluster) startRedis(ctx context.Context, region string) {
	port := c.redisPorts[region]
	c.start(ctx, region+"-redis", nil, "redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "", "--dir", c.dir, "--dbfilename", region+".rdb")
	c.await(ctx, "Redis", func() bool { return command(ctx, nil, "redis-cli", "-e", "-p", port, "DBSIZE").Run() == nil })
}

func (c *cluster) startNode(ctx context.Context, binary, region, name string) {
	address := freeAddress(ctx)
	c.start(ctx, name, c.serverEnv(ctx, region), binary, "regional", "--region", region, "--name", name,
		"--listen", address, "--advertise", proxiedURL(region, address), "--grpc", "127.0.0.1:0", "--gossip", freeAddress(ctx), "--join", c.seed,
		"--coordinator", proxiedURL("us", c.coordinator), "--redis", "127.0.0.1:"+c.redisPorts[region], "--store-deadline", "250ms")
	c.nodes = append(c.nodes, node{weirv1connect.NewLimiterServiceClient(client, "http://"+address), name, region, address})
}

func (c *cluster) killNodes(names ...string) {
	c.kill(names...)
	c.nodes = slices.DeleteFunc(c.nodes, func(n node) bool { return slices.Contains(names, n.name) })
}

// in returns the nodes of some regions.
func (c *cluster) in(regions ...string) []node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n node) bool { return !slices.Contains(regions, n.region) })
}

// awaitGossip waits until every node sees as many regions as have nodes.
func (c *cluster) awaitGossip(ctx context.Context) {
	regions := map[string]bool{}
	for _, n := range c.nodes {
		regions[n.region] = true
	}
	for _, n := range c.nodes {
		c.await(ctx, n.name+" to see the live regions", func() bool { return int(metric(ctx, n.address, "weir_regions")) == len(regions) })
	}
}

// apply sets a monthly quota that matches the plan of the same name.
func (c *cluster) apply(ctx context.Context, plan string, limit int64, onStoreFailure string) error {
	cmd := c.weir(ctx, "policy", "apply", "-f", "-")
	cmd.Stdin = strings.NewReader(fmt.Sprintf(
		"policies: [{ id: %[1]s, match: { plan: %[1]s }, key: [tenant], algorithm: quota, period: month, limit: %d, onStoreFailure: %s }]", plan, limit, onStoreFailure))
	if err := run(cmd, io.Discard); err != nil {
		return err
	}
	c.awaitDecision(ctx, map[string]string{"plan": plan, "tenant": "probe"}, func(d *weirv1.Decision) bool { return d.GetLimit() == limit })
	return nil
}

// awaitDecision looks at a quota on every node, without charging, until the decision is as wanted.
func (c *cluster) awaitDecision(ctx context.Context, attributes map[string]string, wanted func(*weirv1.Decision) bool) {
	for _, n := range c.nodes {
		c.await(ctx, "the expected decision on "+n.name, func() bool {
			response, _ := n.Check(ctx, &weirv1.CheckRequest{Attributes: attributes, Look: true})
			return slices.ContainsFunc(response.GetDecisions(), wanted)
		})
	}
}

func (c *cluster) weir(ctx context.Context, args ...string) *exec.Cmd {
	return command(ctx, c.cliEnv, append([]string{c.current}, args...)...)
}

func (c *cluster) docker(ctx context.Context, args ...string) string {
	return c.output(command(ctx, nil, append([]string{"docker"}, args...)...))
}

func (c *cluster) redis(ctx context.Context, region string, args ...string) string {
	return c.output(command(ctx, nil, append([]string{"redis-cli", "-e", "-p", c.redisPorts[region]}, args...)...))
}

// Counters of the checks that a timeout affected.
const (
	unknownOutcomes = "weir_quota_unknown_outcomes_total"
	unconfirmed     = "weir_quota_unconfirmed_total"
)

// count sums a counter over the live nodes.
func (c *cluster) count(ctx context.Context, counter string) (sum int64) {
	for _, n := range c.nodes {
		sum += int64(metric(ctx, n.address, counter))
	}
	return sum
}

// metric sums the series of a metric. A process that does not answer has none.
func metric(ctx context.Context, address, name string) (sum float64) {
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/metrics", nil)
	response, err := client.Do(request)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		if line := lines.Text(); strings.HasPrefix(line, name+"{") || strings.HasPrefix(line, name+" ") {
			value, _ := strconv.ParseFloat(line[strings.LastIndexByte(line, ' ')+1:], 64)
			sum += value
		}
	}
	return sum
}
