package lives

import (
	"context"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/hidden"
	"github.com/weirhq/weir/internal/control"
	"github.com/weirhq/weir/internal/model/extra"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/internal/node/follow"
	services "github.com/weirhq/weir/internal/rpc/control"
	"github.com/weirhq/weir/internal/test/testenv"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
	"github.com/weirhq/weir/usage"
)

var forgetfulRegions = []string{"eu", "us"}

// forgetfulCluster runs the shipped scripts on stores that can go back, and the nodes' real client of the ledger.
type forgetfulCluster struct {
	cluster
	t        *testing.T
	ledger   *usage.Ledger
	handler  http.Handler
	policies *quota.Index
	servers  map[string]*testenv.SimulatedRedis
	hosts    map[string][]*host
	// ledgerDown refuses calls, and hangsUntil holds them before the handler, as the check of the installation does.
	ledgerDown atomic.Bool
	hangsUntil atomic.Int64
}

// host keeps a node's snapshot across its restarts.
type host struct {
	region   string
	index    int
	snapshot string
	// cut keeps the node from the coordinator.
	cut        atomic.Bool
	stopClaims func()
}

// inBackground returns a function that ends a job and waits for it.
func inBackground(job func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { job(ctx) })
	return func() { cancel(); running.Wait() }
}

func startForgetfulCluster(t *testing.T) *forgetfulCluster {
	t.Helper()
	c := &forgetfulCluster{t: t, servers: map[string]*testenv.SimulatedRedis{}, hosts: map[string][]*host{}}
	regions, dir := map[string]*region{}, t.TempDir()
	for _, name := range forgetfulRegions {
		regions[name], c.servers[name] = &region{}, testenv.NewSimulatedRedis(t)
		regions[name].redis.replace(c.servers[name].Store)
		for i := range nodesPerRegion {
			c.hosts[name] = append(c.hosts[name], &host{region: name, index: i, snapshot: filepath.Join(dir, nodeName(name, i))})
		}
	}
	c.regions.Store(&regions)
	stores := control.New(control.Config{Rows: control.InMemory(), Regions: link{cluster: &c.cluster}})
	c.ledger = stores.Ledger
	c.backlogs().UseNodes(c.liveNodes)
	_, c.handler = weirv1connect.NewLedgerServiceHandler(services.Ledger{Ledger: c.ledger})
	policies, err := quota.Parse([]byte("- { id: calls, key: k, algorithm: quota, period: month, limit: 10000000, onStoreFailure: open }"))
	require.NoError(t, err)
	_, err = stores.Policies.Apply(t.Context(), policystore.Change{Policies: policies})
	require.NoError(t, err)
	c.policies = quota.NewIndex(quota.Set{Revision: 1, Policies: policies}, nil)
	for _, name := range forgetfulRegions {
		c.start(c.hosts[name]...)
	}
	stopLedger := inBackground(c.ledger.Run)
	t.Cleanup(func() {
		for _, name := range forgetfulRegions {
			c.crash(c.hosts[name]...)
		}
		stopLedger()
		time.Sleep(time.Minute) // calls in flight
	})
	return c
}

func (c *forgetfulCluster) backlogs() report.BacklogLedger {
	return hidden.Value[report.BacklogLedger](c.ledger)
}

// slot holds a host's node while that runs.
func (c *forgetfulCluster) slot(h *host) *atomic.Pointer[node] {
	return &c.region(h.region).nodes[h.index]
}

func (c *forgetfulCluster) liveNodes() (live []report.LiveNode) {
	for _, n := range c.nodes() {
		if n != nil {
			live = append(live, report.LiveNode{Region: n.Region, Name: n.Node, TellsBacklog: true})
		}
	}
	return live
}

func (c *forgetfulCluster) start(hosts ...*host) {
	for _, h := range hosts {
		n := &node{}
		way := &ledgerLink{cluster: c, host: h, redis: connect(&c.region(h.region).redis, n)}
		way.redis.Field = hidden.Of(extra.Store{Reports: way.redis, Lives: way.lives})
		way.LedgerClient = follow.NewLedgerClient(&http.Client{Transport: way}, []string{"http://coordinator"})
		way.KeepUsageBeside(h.snapshot, false)
		n.Limiter = regional.New(regional.Config{Region: h.region, Node: nodeName(h.region, h.index), Store: way.redis, Peers: link{&c.cluster, h.region, n}, Ledger: way})
		n.SetPolicies(c.policies)
		h.stopClaims = inBackground(func(ctx context.Context) {
			way.Recover(ctx, follow.Recovery{Region: n.Region, Node: n.Node, Store: way})
		})
		c.slot(h).Store(n)
	}
}

func (c *forgetfulCluster) stop(hosts ...*host) {
	background.Parallel(hosts, func(_ int, h *host) {
		h.stopClaims()
		if n := c.slot(h).Swap(nil); n != nil {
			n.Close()
		}
	})
}

func (c *forgetfulCluster) crash(hosts ...*host) {
	for _, h := range hosts {
		if n := c.slot(h).Load(); n != nil {
			n.killed.Store(true)
		}
	}
	c.stop(hosts...)
}

// ledgerLink is a node's client of the ledger, with the network and the Redis that it uses.
type ledgerLink struct {
	*follow.LedgerClient
	noCheckpoints
	cluster *forgetfulCluster
	host    *host
	redis   connection
}

func (l *ledgerLink) Leave(ctx context.Context, usage []quota.Usage) bool {
	return l.redis.node.killed.Load() || l.LedgerClient.Leave(ctx, usage)
}

func (l *ledgerLink) lives(ctx context.Context) report.Lives {
	if l.redis.refused() {
		return report.Lives{Silent: 1}
	}
	return extra.Of(l.redis.redis.store()).Lives(ctx)
}

func (l *ledgerLink) Checkpoints(context.Context) ([]int64, error) {
	if l.redis.refused() {
		return nil, errRefused
	}
	return nil, nil
}

func (l *ledgerLink) RoundTrip(r *http.Request) (*http.Response, error) {
	return roundTrip(r.Context(), link{node: l.redis.node}, func() (*http.Response, error) {
		if l.cluster.ledgerDown.Load() || l.host.cut.Load() {
			return nil, errRefused
		}
		return handlerTransport{http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(time.Until(time.UnixMicro(l.cluster.hangsUntil.Load())))
			l.cluster.handler.ServeHTTP(w, r)
		})}.RoundTrip(r)
	})
}
