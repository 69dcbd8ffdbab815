package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/test/harness"
)

const regionPolicies = `policies:
- { id: rate, match: { load: plain }, key: customer, limit: 60/min, onStoreFailure: local }
- { id: monthly, match: { load: plain }, key: customer, algorithm: quota, limit: 10000, period: month, onStoreFailure: open }
- { id: alone, match: { load: rate }, key: customer, limit: 60/min, onStoreFailure: local }
- { id: page, match: { load: page }, key: customer, limit: 60/min, burst: 20, onStoreFailure: local }
- { id: log, match: { load: log }, key: customer, algorithm: sliding-log, limit: 60, window: 1m, onStoreFailure: local }
- { id: closed, match: { load: closed }, key: customer, limit: 60/min, burst: 20, onStoreFailure: closed }
`

// regionPolicy is one of regionPolicies.
type regionPolicy struct {
	name string
	// load is the attribute that selects it.
	load string
	chaos.Limit
}

var (
	pagePolicy   = regionPolicy{"`local` bucket", "page", pageLimit}
	logPolicy    = regionPolicy{"`local` log", "log", chaos.Limit{Capacity: 60, Window: time.Minute}}
	closedPolicy = regionPolicy{"`closed` bucket", "closed", pageLimit}
)

// layout is one way to run the regions. Joined regions share their limits.
type layout struct {
	joined, coordinator bool
	// policies are regionPolicies unless set.
	policies string
}

// topology is the size of a world. Nodes and shards are those of each region.
type topology struct {
	regions, nodes, shards int
	// Without a roundTrip, nodes call each other directly, and their traffic is not counted.
	roundTrip time.Duration
}

// world is running regions. Customer i calls region i modulo their number.
type world struct {
	// control is nil without a coordinator.
	control *harness.Cluster
	group   *harness.Group
	network *harness.Network
	servers []*harness.Server
	stores  []*harness.Redis
	regions [][]weirv1connect.LimiterServiceClient
}

func regionName(i int) string { return fmt.Sprint("region", i+1) }

func startWorld(ctx context.Context, group *harness.Group, weir string, l layout, regions int) (*world, error) {
	return startWorldAt(ctx, group, weir, l, topology{regions: regions, nodes: 2, shards: 1, roundTrip: usualRoundTrip})
}

func startWorldAt(ctx context.Context, group *harness.Group, weir string, l layout, t topology) (*world, error) {
	w := &world{group: group, network: &harness.Network{RoundTrip: func(_, _ string) time.Duration { return t.roundTrip }}}
	newCluster := func() *harness.Cluster {
		c := &harness.Cluster{Group: group, Binary: weir, Env: append(harness.DeadlineEnv(), harness.SecretEnv)}
		if t.roundTrip > 0 {
			c.Network = w.network
		}
		return c
	}
	c, file := newCluster(), filepath.Join(group.Dir, "policies.yaml")
	if err := os.WriteFile(file, []byte(cmp.Or(l.policies, regionPolicies)), 0o600); err != nil {
		return nil, err
	}
	flags := []string{"--policies", file}
	if l.coordinator {
		if err := w.startControlPlane(ctx, c, file); err != nil {
			return nil, err
		}
		flags = nil
	}
	client := loadClient()
	w.regions = make([][]weirv1connect.LimiterServiceClient, t.regions)
	seen := t.regions
	for i := range w.regions {
		if !l.joined {
			c, seen = newCluster(), 1
		}
		nodes, err := w.startRegion(ctx, c, regionName(i), t, flags)
		if err != nil {
			return nil, err
		}
		for _, n := range nodes {
			w.servers, w.regions[i] = append(w.servers, n), append(w.regions[i], weirv1connect.NewLimiterServiceClient(client, n.URL))
		}
	}
	for _, n := range w.servers {
		if err := errors.Join(n.AwaitReady(ctx), n.AwaitRegions(ctx, seen)); err != nil {
			return nil, err
		}
	}
	if len(w.servers) > 1 {
		time.Sleep(3 * time.Second) // until gossip has told every node of every other
	}
	return w, nil
}

// startRegion adds the region's shards to the stores, and returns its nodes. Only a region with one shard follows a coordinator.
func (w *world) startRegion(ctx context.Context, c *harness.Cluster, name string, t topology, flags []string) (nodes []*harness.Server, err error) {
	if t.shards == 1 {
		region, err := c.StartRegion(ctx, name, t.nodes, flags...)
		w.stores = append(w.stores, region.Redis)
		return region.Nodes, err
	}
	shards, err := c.RedisCluster(ctx, name+"-redis", t.shards)
	if err != nil {
		return nil, err
	}
	for _, shard := range shards {
		w.stores = append(w.stores, shard.Primary)
	}
	for i := range t.nodes {
		n, err := c.StartNode(ctx, harness.ServerOptions{Name: fmt.Sprint(name, "-", i+1), Region: name, Flags: flags}, strings.Join(shards.Addrs(), ","))
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, n)
	}
	return nodes, nil
}

func loadClient() *http.Client {
	// A node closes a connection that was never used after 10 s, which would race with a request.
	return &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1000, IdleConnTimeout: 5 * time.Second}, Timeout: 5 * time.Second}
}

// startControlPlane starts PostgreSQL and a coordinator in the first region.
func (w *world) startControlPlane(ctx context.Context, c *harness.Cluster, policies string) error {
	if _, err := c.StartControlPlane(ctx, regionName(0), "fsync=on"); err != nil {
		return err
	}
	w.control = c
	return harness.Run(c.Command(ctx, "policy", "apply", "-f", policies), io.Discard)
}

// consumption is what all servers have used in some seconds. The coordinator and PostgreSQL are the ledger,
// whose figures are also part of the totals.
type consumption struct{ seconds, scripts, micros, ledgerMicros, bytes, reportBytes float64 }

func (c consumption) since(o consumption) consumption {
	return consumption{
		c.seconds - o.seconds, c.scripts - o.scripts, c.micros - o.micros, c.ledgerMicros - o.ledgerMicros, c.bytes - o.bytes, c.reportBytes - o.reportBytes,
	}
}

func (c consumption) times(f float64) consumption {
	return consumption{f * c.seconds, f * c.scripts, f * c.micros, f * c.ledgerMicros, f * c.bytes, f * c.reportBytes}
}

var scriptCalls = regexp.MustCompile(`cmdstat_eval(?:sha)?:calls=(\d+)`)

// scripts counts the scripts that the running stores have executed.
func (w *world) scripts(ctx context.Context) (sum float64, err error) {
	for _, redis := range w.stores {
		if !redis.Running() {
			continue
		}
		info, err := redis.Do(ctx, "INFO", "commandstats")
		if err != nil {
			return 0, err
		}
		for _, m := range scriptCalls.FindAllStringSubmatch(info, -1) {
			calls, _ := strconv.ParseFloat(m[1], 64) // only digits match
			sum += calls
		}
	}
	return sum, nil
}

func (w *world) consumed(ctx context.Context) (c consumption, err error) {
	c.scripts, err = w.scripts(ctx)
	if err != nil {
		return c, err
	}
	regions, ledger := w.pids()
	ofRegions, first := cpu(regions...)
	ofLedger, second := cpu(ledger...)
	c.micros, c.ledgerMicros = float64((ofRegions + ofLedger).Microseconds()), float64(ofLedger.Microseconds())
	c.bytes, c.reportBytes = float64(w.network.Bytes.Load()), float64(w.network.CoordinatorBytes.Load())
	c.seconds = float64(time.Now().UnixMilli()) / 1e3
	return c, errors.Join(first, second)
}

func (w *world) pids() (regions, ledger []string) {
	for _, p := range w.group.Processes() {
		if pid := strconv.Itoa(p.PID()); p.Name == "coordinator" || p.Name == "postgres" {
			ledger = append(ledger, pid)
		} else {
			regions = append(regions, pid)
		}
	}
	return regions, append(ledger, childrenOf(ledger)...)
}

// deprioritiseLedger gives the ledger only idle time, as if it ran on other machines.
//
//nolint:gosec // the ids are those of the group's processes
func (w *world) deprioritiseLedger(ctx context.Context) error {
	own, _ := os.ReadFile("/proc/self/autogroup") // missing where Linux does not schedule by session
	_, ledger := w.pids()
	for _, pid := range ledger {
		err := harness.Run(exec.CommandContext(ctx, "chrt", "--idle", "--all-tasks", "--pid", "0", pid), io.Discard)
		if _, ended := os.Stat("/proc/" + pid); err != nil && ended == nil {
			return err
		}
		// Each backend of PostgreSQL is a session, in which that policy alone has no effect.
		file := "/proc/" + pid + "/autogroup"
		if session, _ := os.ReadFile(file); !bytes.Equal(session, own) {
			_ = os.WriteFile(file, []byte("19"), 0o600) // a failure only makes the figures worse
		}
	}
	return nil
}

// childrenOf finds the backends of PostgreSQL.
func childrenOf(pids []string) (children []string) {
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range files {
		text, _ := os.ReadFile(file) //nolint:gosec // empty if the process has ended
		pid, _, _ := strings.Cut(string(text), " ")
		_, rest, _ := strings.Cut(string(text), ") ")
		if fields := strings.Fields(rest); len(fields) > 1 && slices.Contains(pids, fields[1]) {
			children = append(children, pid)
		}
	}
	return children
}

// idle measures the servers without load.
func (w *world) idle(ctx context.Context, duration time.Duration) (consumption, error) {
	before, first := w.consumed(ctx)
	time.Sleep(duration)
	after, second := w.consumed(ctx)
	return after.since(before), errors.Join(first, second)
}

// awaitQuiet returns when no node holds usage that it has yet to sync or report.
func (w *world) awaitQuiet(ctx context.Context) error {
	for _, queue := range []string{"weir_quota_sync_lag_seconds", "weir_quota_report_lag_seconds"} {
		for _, n := range w.servers {
			for {
				lag, err := n.Metric(ctx, queue)
				if err != nil {
					return err
				}
				if lag == 0 {
					break
				}
				time.Sleep(time.Second)
			}
		}
	}
	return nil
}
