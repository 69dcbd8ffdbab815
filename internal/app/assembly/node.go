// Package app holds the flags and the wiring of a limiter node and of a coordinator.
package app

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/weirhq/weir/gateway"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/base/trace/export"
	"github.com/weirhq/weir/internal/doctor"
	"github.com/weirhq/weir/internal/gen/internalv1/internalv1connect"
	"github.com/weirhq/weir/internal/gossip"
	"github.com/weirhq/weir/internal/model/extra"
	"github.com/weirhq/weir/internal/node/denials"
	"github.com/weirhq/weir/internal/node/follow"
	"github.com/weirhq/weir/internal/node/ledger"
	"github.com/weirhq/weir/internal/node/lookup"
	"github.com/weirhq/weir/internal/node/recent"
	"github.com/weirhq/weir/internal/rpc"
	"github.com/weirhq/weir/internal/rpc/auth"
	"github.com/weirhq/weir/internal/rpc/node"
	"github.com/weirhq/weir/internal/rpc/peer"
	"github.com/weirhq/weir/internal/rpc/serve"
	"github.com/weirhq/weir/lua"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// RegionalConfig is one limiter node.
type RegionalConfig struct {
	cluster
	redisConfig
	Region, Zone, Advertise string
	GRPC                    string
	GRPCMaxAge, HTTPMaxAge  time.Duration
	ShutdownGrace           time.Duration
	Coordinators            []string
	Policies, Snapshot      string
	SnapshotTemporary       bool
	Gateways                GatewayConfig
	StaticTokens            string
	ReportInterval          time.Duration

	// besideCoordinator says that the process also runs a coordinator, which can take the first policies.
	besideCoordinator bool
	// unsavedSecret is why weir serve could not write the cluster secret that it has made.
	unsavedSecret error
}

// Register adds the flags.
func (c *RegionalConfig) Register(f *pflag.FlagSet) {
	c.cluster.register(f, ":8081", ":7947")
	f.StringVar(&c.GRPC, "grpc", ":9081", "address to serve gRPC on, for Envoy and for streams of checks")
	f.Var(quota.DurationFlag(&c.GRPCMaxAge, 5*time.Minute), "grpc-max-connection-age", "ask gRPC clients to reconnect after this time, so that they spread over new nodes; 0 never does")
	f.Var(quota.DurationFlag(&c.HTTPMaxAge, 5*time.Minute), "http-max-connection-age", "ask HTTP callers to reconnect after this time, so that they spread over new nodes; 0 never does")
	f.Var(quota.DurationFlag(&c.ShutdownGrace, defaultShutdownGrace), "shutdown-grace", "until this time after SIGTERM, retry reporting the last quota usage to a coordinator; keep it 5s below the time to SIGKILL")
	f.StringVar(&c.Region, "region", "local", "region of this node")
	f.StringVar(&c.Zone, "zone", "", "zone of this node, which weir status shows in its name")
	f.StringVar(&c.Advertise, "advertise", "", "URL at which other nodes reach this one (default: host and port of --listen, with https under --tls-cert)")
	c.redisConfig.register(f)
	c.Gateways.Register(f)
	f.StringSliceVar(&c.Coordinators, "coordinator", nil, "URLs of the coordinators, nearest first; the node uses the first that works")
	f.StringVar(&c.Policies, "policies", "", "read policies from this file or directory instead of from a coordinator")
	f.StringVar(&c.Snapshot, "snapshot", "", "keep the last policies, overrides, customers, shares and token hashes in this file and beside it, to start without a coordinator; the node also keeps unreported usage there, for after a stop or crash")
	f.BoolVar(&c.SnapshotTemporary, "snapshot-temporary", false, "the snapshot's volume is deleted with the node, like an emptyDir; usage that is left there is logged as lost")
	f.StringVar(&c.StaticTokens, "static-tokens", "", "file of further API tokens, one NAME ROLE SECRET per line; reloaded when it changes")
	f.Var(quota.DurationFlag(&c.ReportInterval, time.Minute), "report-interval", "interval between demand reports; use the same value on the coordinators")
}

// validate refuses flags that cannot work together.
func (c *RegionalConfig) validate() error {
	switch {
	case c.Policies == "" && len(c.Coordinators) == 0:
		return errors.New("set either --coordinator or --policies")
	case c.ReportInterval < time.Millisecond:
		return errReportInterval
	case c.GRPCMaxAge < 0:
		return errors.New("--grpc-max-connection-age must be positive, or 0 for no limit")
	case c.HTTPMaxAge < 0:
		return errors.New("--http-max-connection-age must be positive, or 0 for no limit")
	case c.ShutdownDelay < 0:
		return errShutdownDelay
	case c.ShutdownGrace < 0:
		return errors.New("--shutdown-grace must be positive, or 0 for no retries")
	case c.SnapshotTemporary && c.Snapshot == "":
		return errors.New("--snapshot-temporary needs --snapshot")
	case c.StaticTokens != "" && !c.authRequired():
		return errors.New("--static-tokens needs --auth required")
	case c.authRequired() && c.Policies != "" && c.StaticTokens == "" && clientAuthModes[c.ClientAuth] == tls.NoClientCert:
		return errors.New("--auth required with --policies would refuse every caller; add --static-tokens or --tls-client-auth")
	case c.TLS.Cert != "" && strings.HasPrefix(c.Advertise, "http://"):
		return errors.New("--advertise must start with https:// when --tls-cert is set")
	}
	return c.Gateways.validate()
}

var errReportInterval = errors.New("--report-interval must be at least 1ms")

// Run serves until ctx ends.
func (c *RegionalConfig) Run(ctx context.Context) error {
	tokens := &auth.TokenCache{File: c.StaticTokens, Follows: c.authRequired() && c.Policies == ""}
	p, err := c.protect()
	if err := cmp.Or(err, c.validate(), tokens.ReloadStatic()); err != nil {
		return fmt.Errorf("%w: %w", quota.ErrInvalid, err)
	}
	options, err := c.storeOptions()
	if err != nil {
		return err
	}
	before := follow.ReadSnapshot(c.Snapshot) // first, since callers would wait at an open listener meanwhile
	l, err := listen(ctx, "listen", c.Listen)
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }()
	native, err := listen(ctx, "grpc", c.GRPC)
	if err != nil {
		return err
	}
	defer func() { _ = native.Close() }()
	c.Advertise = cmp.Or(c.Advertise, p.scheme()+reachable(l.Addr()))
	// Hosts of different clusters may have the same name.
	c.Name = path.Join(c.Region, c.Zone, c.Name)
	c.warnIfUnverifiable(p)
	running, release := c.afterDelay(ctx)
	defer release()
	return c.run(running, ctx, nodeResources{tokens: tokens, protection: p, store: options, http: l, grpc: native}, before)
}

// nodeResources is what a node loads and opens before it joins the cluster.
type nodeResources struct {
	protection protection
	tokens     *auth.TokenCache
	store      lua.Options
	http, grpc net.Listener
}

// run joins the cluster and serves until ctx ends. It drains from the end of signal.
func (c *RegionalConfig) run(ctx, signal context.Context, r nodeResources, before follow.Snapshot) error {
	p, l, native := r.protection, r.http, r.grpc
	all := newRegistry()
	reg := prometheus.WrapRegistererWith(prometheus.Labels{"region": c.Region}, all)
	store := openStore(ctx, r.store, reg)
	installation, err := c.installation(ctx, &before, store)
	if err != nil {
		return errors.Join(err, store.Close())
	}
	g, err := c.startGossip(p, regional.Member{Name: c.Name, Region: c.Region, URL: c.Advertise}, before.Regions)
	if err != nil {
		return errors.Join(err, store.Close())
	}
	c.warnIfExposed(p, g, l.Addr(), native.Addr())
	transport := p.transport()
	defer transport.CloseIdleConnections()
	peers := peer.NewClient(c.Region, g.View, transport)
	limiter := regional.New(regional.Config{
		Region: c.Region, Node: c.Name, Store: store, Peers: peers,
		Metrics: regional.NewMetrics(reg), Ledger: c.ledger(installation.Transport(transport)), Customers: &lookup.Table{}, Recent: &recent.Limits{},
	})
	countRegions(reg, g, limiter)
	client := &http.Client{Transport: transport}
	gate := newRedisGate(c.Region, g, store)
	f := follow.New(follow.Config{
		Name: c.Name, Region: c.Region, Policies: c.Policies, Coordinators: c.Coordinators,
		Client: &http.Client{Transport: installation.Transport(transport)}, Installation: installation,
		Snapshot: c.Snapshot, ReportInterval: c.ReportInterval, Limiter: limiter, Tokens: r.tokens, View: g.View, Denials: denials.NewTally(reg, 0),
		Admitted: gate.opened,
	})

	guard, names := c.newGuard(&r, reg), nodeNames(limiter, g.View, client)
	service := node.Service{Limiter: rpc.Limiter{Limiter: limiter, Denials: f.Denials}, Name: c.Name, Record: f.Record, Envoy: c.Gateways.Envoy, Names: names.Resolver}
	watch := c.newWatch(g, store, f, client, p, reg)
	mux := c.serve(service, names)
	serveCluster(mux, service, f)
	mux.Handle(weirv1connect.NewMonitorServiceHandler(&node.Monitor{
		Node: service, Started: time.Now(), Secrets: p.secrets, PingRedis: store.Ping, View: g.View, Client: client, Findings: watch.Findings,
		Shards: extra.Of(store).Health.Shards,
	}, serve.Options()))
	mux.Handle(c.doctorRoute(c.newDoctor(p, g, l.Addr(), native.Addr()), watch, store, limiter))
	ready := untilStopping(signal, c.readiness(f, g, gate))
	handleOps(mux, all, ready)
	traces := export.Start(ctx, c.Region, c.Name)
	defer traces.Stop()
	handler := doctor.NameIn(traces.Handler(guard.Handler(mux)), c.Name)
	grpcServer := serve.GRPC{
		Register: service.RegisterGRPC, MaxAge: c.GRPCMaxAge, Admit: guard.AdmitGRPC, TLS: p.server,
		Ready: ready, Draining: signal.Done(), Options: traces.ServerOptions(),
	}

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		paceGC(ctx, nodeGrowth(func() float64 { return float64(f.DataBytes()) }))
		return nil
	})
	f.Start(ctx, group, reg, before)
	failBack(ctx, group, f)
	recoverUsage(ctx, group, limiter, store, g)
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	group.Go(func() error {
		return serve.HTTPWithDrain(serving, p.listener(l), serve.NodeBounds.Handler(handler), signal.Done(), nil)
	})
	group.Go(func() error { return grpcServer.Serve(serving, native) })
	group.Go(func() error { return p.reload(ctx, g, reg, r.tokens.ReloadStatic) })
	group.Go(func() error { peers.KeepConnected(ctx, c.Name); return nil })
	group.Go(watchRegions(ctx, limiter, reg))
	startWatches(ctx, group, watch, store, gate)
	group.Go(func() error {
		defer stop() // when the other nodes know that this one leaves
		return g.Run(ctx)
	})
	slog.Info("limiter node is up", "region", c.Region, "name", c.Name, "address", l.Addr())
	announce(ctx, g, f, gate)
	err = group.Wait()
	c.finish(signal, limiter, f)
	return errors.Join(err, store.Close())
}

// startWatches repeats the node's checks of the installation, and its probes of Redis.
func startWatches(ctx context.Context, group *errgroup.Group, watch *doctor.Watch, store *lua.Store, gate *redisGate) {
	group.Go(func() error { gate.run(ctx); return nil })
	group.Go(func() error { watch.Run(ctx); return nil })
	group.Go(func() error { extra.Of(store).Health.Watch(ctx); return nil })
}

// serveCluster answers other nodes and coordinators.
func serveCluster(mux *http.ServeMux, service node.Service, f *follow.Follower) {
	servePeers(mux, f.Limiter)
	f.Route(mux)
	mux.Handle(internalv1connect.NewBalanceServiceHandler(node.Balances{Limiter: service.Limiter}, serve.Options()))
	mux.Handle(internalv1connect.NewCopyServiceHandler(node.Copies{CopyKeeper: f}, serve.Options()))
}

// finish hands over what the node still holds, after its listeners have closed.
func (c *RegionalConfig) finish(signal context.Context, limiter *regional.Limiter, f *follow.Follower) {
	client, reports := limiter.Ledger.(*ledger.Client)
	if terminated, ok := errors.AsType[TerminatedError](context.Cause(signal)); ok && reports {
		client.RetryLeaveUntil(terminated.At.Add(c.ShutdownGrace))
	}
	limiter.Close()
	f.Finish(signal)
	slog.Info("limiter node has stopped", "region", c.Region, "name", c.Name)
}

func (c *RegionalConfig) newGuard(r *nodeResources, reg prometheus.Registerer) *auth.Guard {
	guard := &auth.Guard{Secrets: r.protection.secrets, Refused: auth.NewRefusedCounter(reg)}
	if c.authRequired() {
		guard.Tokens = r.tokens
	}
	return guard
}

func countRegions(reg prometheus.Registerer, g *gossip.Gossip, limiter *regional.Limiter) {
	promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{
		Name: "weir_regions", Help: "Regions in which this node sees a live node.",
	}, func() float64 { return float64(len(g.View().Regions)) })
	promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{
		Name: "weir_regions_active", Help: "Active regions in this node's copy of the region list; 0 without a list.",
	}, func() (active float64) {
		for _, state := range limiter.Regions() {
			if !state.Retired() {
				active++
			}
		}
		return active
	})
}

// warnIfUnverifiable warns when other nodes will refuse this node's certificate. A single node works regardless.
func (c *RegionalConfig) warnIfUnverifiable(p protection) {
	if err := p.tls.Covers(c.Advertise); err != nil {
		slog.Warn("other nodes cannot verify this node; add its host to --tls-cert, or set --advertise or --tls-server-name", "advertise", c.Advertise, "error", err)
	}
}

// serve answers clients and gateways. Only their connections turn over: those between regions are slow to open.
func (c *RegionalConfig) serve(service node.Service, names weirv1connect.NameServiceHandler) *http.ServeMux {
	mux := http.NewServeMux()
	turnover := serve.Turnover{MaxAge: c.HTTPMaxAge}
	path, calls := weirv1connect.NewLimiterServiceHandler(service, serve.Options())
	mux.Handle(path, turnover.Handler(calls))
	mux.Handle(weirv1connect.LimiterServiceCheckProcedure, turnover.Handler(serve.Unary(service.Check, calls)))
	mux.Handle(weirv1connect.LimiterServiceCheckBatchProcedure, turnover.Handler(serve.Unary(service.CheckBatch, calls)))
	mux.Handle(weirv1connect.LimiterServiceCheckStreamProcedure, turnover.Handler(service.ShortStreams(calls, serve.Options())))
	mux.Handle(weirv1connect.NewNameServiceHandler(names, serve.Options()))
	forward := turnover.Handler(c.Gateways.forwardAuth(service))
	mux.Handle(gateway.ForwardAuthPath, forward)
	mux.Handle(gateway.ForwardAuthPath+"/", forward)
	return mux
}

// reachable is an address that others on this host or network can use.
func reachable(a net.Addr) string {
	host, port, _ := net.SplitHostPort(a.String())
	if ip := net.ParseIP(host); ip == nil || ip.IsUnspecified() {
		host, _ = os.Hostname()
	}
	return net.JoinHostPort(host, port)
}
