// Package app puts the parts of Weir together: a limiter node, a coordinator, or all of them in one process.
package app

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path"
	"runtime/debug"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/weirhq/weir/gateway"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/gossip"
	"github.com/weirhq/weir/internal/rpc"
	"github.com/weirhq/weir/internal/trace"
	"github.com/weirhq/weir/lua"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// cluster is what every process needs to find the others.
type cluster struct {
	Name, Listen, Gossip, Secret string
	Join                         []string
}

func (c *cluster) register(f *pflag.FlagSet, listen, gossip string) {
	host, _ := os.Hostname()
	f.StringVar(&c.Name, "name", host, "name of this process, unique in its region")
	f.StringVar(&c.Listen, "listen", listen, "address to serve on")
	f.StringVar(&c.Gossip, "gossip", gossip, "address for gossip, TCP and UDP")
	f.StringSliceVar(&c.Join, "join", nil, "gossip addresses of some others, coordinators best")
	f.StringVar(&c.Secret, "secret", "", "what nodes and coordinators of one cluster have in common; empty trusts everybody who reaches the port")
}

// RegionalConfig is one limiter node.
type RegionalConfig struct {
	cluster
	redisConfig
	Region, Zone, Advertise string
	GRPC                    string
	Coordinators            []string
	Policies, Snapshot      string
	ReportInterval          time.Duration
}

// Register adds the flags.
func (c *RegionalConfig) Register(f *pflag.FlagSet) {
	c.cluster.register(f, ":8081", ":7947")
	f.StringVar(&c.GRPC, "grpc", ":9081", "address to serve gRPC on, for Envoy and for streams of checks")
	f.StringVar(&c.Region, "region", "local", "region of this node")
	f.StringVar(&c.Zone, "zone", "", "zone of this node, which weir status shows in its name")
	f.StringVar(&c.Advertise, "advertise", "", "URL under which other nodes reach this one (default http://HOST:PORT of --listen)")
	c.redisConfig.register(f)
	f.StringSliceVar(&c.Coordinators, "coordinator", nil, "URLs of coordinators; any one answers")
	f.StringVar(&c.Policies, "policies", "", "read policies from this file instead of from a coordinator")
	f.StringVar(&c.Snapshot, "snapshot", "", "keep the last policies, overrides and shares in this file, to start without a coordinator")
	f.DurationVar(&c.ReportInterval, "report-interval", time.Minute, "how often demand is reported, as on the coordinators")
}

// Run serves until ctx ends.
func (c *RegionalConfig) Run(ctx context.Context) error {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400) // a node keeps a few megabytes, and makes much garbage
	}
	options, err := c.storeOptions()
	if err != nil {
		return err
	}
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
	if c.Advertise == "" {
		c.Advertise = "http://" + reachable(l.Addr())
	}
	if c.Policies == "" && len(c.Coordinators) == 0 {
		return fmt.Errorf("%w: name --coordinator, or a file of --policies", quota.ErrInvalid)
	}
	// Hosts of different clusters may have the same name.
	c.Name = path.Join(c.Region, c.Zone, c.Name)
	before := readSnapshot(c.Snapshot)
	g, err := gossip.Start(gossip.Config{
		Self: regional.Member{Name: c.Name, Region: c.Region, URL: c.Advertise},
		Bind: c.Gossip, Join: c.Join, Secret: c.Secret, Regions: before.Regions,
	})
	if err != nil {
		return err
	}
	all := newRegistry()
	reg := prometheus.WrapRegistererWith(prometheus.Labels{"region": c.Region}, all)
	promauto.With(reg).NewGaugeFunc(prometheus.GaugeOpts{
		Name: "weir_regions", Help: "Regions with living nodes, as this node sees it.",
	}, func() float64 { return float64(len(g.View().Regions)) })
	store := lua.New(options, reg)
	limiter := regional.New(regional.Config{
		Region: c.Region, Node: c.Name, Store: store, Peers: rpc.NewPeers(c.Region, g.View, c.Secret),
		Metrics: regional.NewMetrics(reg),
	})
	mux := c.serve(limiter)
	handleOps(mux, all, func() bool { return limiter.Index() != nil })

	handler, stopTraces, err := trace.Handler(ctx, mux, c.Region, c.Name)
	if err != nil {
		return err
	}
	defer stopTraces()

	f := follower{RegionalConfig: c, limiter: limiter, view: g.View, regions: before.Regions, reported: time.Now()}
	group, ctx := errgroup.WithContext(ctx)
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	group.Go(func() error { return rpc.Serve(serving, l, handler) })
	group.Go(func() error { return rpc.ServeGRPC(serving, native, rpc.Limiter{Limiter: limiter}) })
	group.Go(func() error {
		defer stop() // when the other nodes know that this one leaves
		return g.Run(ctx)
	})
	if c.Policies != "" {
		group.Go(func() error { return f.watchFile(ctx) })
	} else {
		f.heard = promauto.With(reg).NewGauge(prometheus.GaugeOpts{
			Name: "weir_coordinator_heard_timestamp_seconds", Help: "When a coordinator last told this node that its policies and shares are the newest.",
		})
		f.restore(before)
		group.Go(func() error { return f.follow(ctx) })
		group.Go(func() error { return every(ctx, saveEvery, f.save) })
	}
	slog.Info("limiter node is up", "region", c.Region, "name", c.Name, "address", l.Addr())
	err = group.Wait()
	f.save()
	limiter.Close()
	return errors.Join(err, store.Close())
}

// serve answers clients, gateways and other nodes.
func (c *RegionalConfig) serve(limiter *regional.Limiter) *http.ServeMux {
	mux := http.NewServeMux()
	service := rpc.Limiter{Limiter: limiter}
	path, calls := weirv1connect.NewLimiterServiceHandler(service, rpc.Options())
	mux.Handle(path, calls)
	mux.Handle(weirv1connect.LimiterServiceCheckProcedure, rpc.Unary(service.Check, calls))
	mux.Handle(weirv1connect.LimiterServiceCheckBatchProcedure, rpc.Unary(service.CheckBatch, calls))
	auth := gateway.ForwardAuth(service, headers.Private)
	mux.Handle(gateway.ForwardAuthPath, auth)
	mux.Handle(gateway.ForwardAuthPath+"/", auth)
	mux.Handle(weirv1connect.NewPeerServiceHandler(rpc.Peer{Limiter: limiter}, rpc.Options(rpc.RequireSecret(c.Secret))))
	return mux
}

func listen(ctx context.Context, flag, address string) (net.Listener, error) {
	var lc net.ListenConfig
	l, err := lc.Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", flag, err)
	}
	return l, nil
}

// reachable is an address that others on this host or network can use.
func reachable(a net.Addr) string {
	host, port, _ := net.SplitHostPort(a.String())
	if ip := net.ParseIP(host); ip == nil || ip.IsUnspecified() {
		host, _ = os.Hostname()
	}
	return net.JoinHostPort(host, port)
}

func newRegistry() *prometheus.Registry {
	reg := prometheus.NewRegistry()
	reg.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), collectors.NewBuildInfoCollector())
	return reg
}

// handleOps serves what operators and their tools ask for.
func handleOps(mux *http.ServeMux, reg *prometheus.Registry, ready func() bool) {
	mux.Handle("GET /metrics", promhttp.HandlerFor(reg, promhttp.HandlerOpts{}))
	mux.HandleFunc("GET /livez", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if !ready() {
			http.Error(w, "no policies yet: apply some, and see that a coordinator can be reached", http.StatusServiceUnavailable)
		}
	})
}

// readPolicies puts the file's policies into force.
func (f *follower) readPolicies() error {
	text, err := os.ReadFile(f.Policies)
	if err != nil {
		return fmt.Errorf("--policies: %w", err)
	}
	if bytes.Equal(text, f.text) {
		return nil
	}
	policies, err := quota.Parse(text)
	if err != nil {
		return fmt.Errorf("%s: %w", f.Policies, err)
	}
	f.text, f.revision = text, f.revision+1
	f.limiter.SetPolicies(quota.NewIndex(quota.Set{Revision: f.revision, Policies: policies}, nil))
	return nil
}

// watchFile reads the file, and looks at it each second, since mounted files are
// replaced in ways that notifications miss. One that is wrong leaves the last in force.
func (f *follower) watchFile(ctx context.Context) error {
	if err := f.readPolicies(); err != nil {
		return err
	}
	last := ""
	return every(ctx, time.Second, func() {
		message := ""
		if err := f.readPolicies(); err != nil {
			message = err.Error()
		}
		if message != last && message != "" {
			slog.Error("the former policies stay in force", "error", strings.ReplaceAll(message, "\n", "; "))
		}
		last = message
	})
}

// every calls do at an interval until ctx ends.
func every(ctx context.Context, interval time.Duration, do func()) error {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			do()
		}
	}
}
