// Package dev is weir dev: a coordinator, three regions and simulated traffic in one process.
package dev

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/weirhq/weir/coordinator"
	"github.com/weirhq/weir/coordinator/coordinatorkit"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/member/process"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/assembly"
	"github.com/weirhq/weir/regional/node"
)

//go:embed dev.yaml
var devPolicies []byte

// devRegions are what weir dev runs, on the ports after the coordinator's.
var devRegions = []string{"us-east", "eu-west", "ap-south"}

// devInterval is the minute of production, so that one sees shares move.
const devInterval = 5 * time.Second

// devStoreDeadline allows for the in-process Redis, which is slower than a real one.
const devStoreDeadline = 250 * time.Millisecond

const loopback = "127.0.0.1"

// Config is everything in one process: a coordinator and three regions, each
// on a Redis of its own in memory. It is what production runs, without TLS and tokens.
type Config struct {
	coordinator.UsageConfig
	Bind          string
	Port          int
	Traffic       bool
	StoreDeadline time.Duration
	Out           io.Writer

	// local is nil without --app.
	local *node.Local
}

// ServeApp lets the proxy of this process call the node of the first region.
func (c *Config) ServeApp(local *node.Local) { c.local = local }

// Register adds the flags.
func (c *Config) Register(f *pflag.FlagSet) {
	f.StringVar(&c.Bind, "bind", loopback, "IP address of the HTTP and gRPC listeners, and of --app-listen if it names no host; 0.0.0.0 lets anyone who reaches them change everything")
	f.IntVar(&c.Port, "port", 8080, "port of the coordinator; the regions use the next three")
	f.BoolVar(&c.Traffic, "traffic", false, "simulate customers who move between regions and use up a quota")
	f.Var(quota.DurationFlag(&c.StoreDeadline, devStoreDeadline), "store-deadline", "how long a check waits for Redis")
	c.RegisterUsage(f)
}

// Run serves until ctx ends.
func (c *Config) Run(ctx context.Context) error {
	if c.local != nil { // the last requests need all regions
		var stop context.CancelFunc
		ctx, stop = c.local.OutlastProxy(ctx)
		defer stop()
	}
	return c.serve(ctx)
}

func (c *Config) serve(ctx context.Context) error {
	bind := cmp.Or(c.Bind, loopback)
	if err := process.CheckBind(bind); err != nil {
		return fmt.Errorf("%w: %w", quota.ErrInvalid, err)
	}
	rows, err := rowsWithPolicies(ctx)
	if err != nil {
		return err
	}

	group, ctx := errgroup.WithContext(ctx)
	listener := func(i int) string { return net.JoinHostPort(bind, strconv.Itoa(c.Port+i)) }
	address := func(i int) string { return process.OnThisHost(listener(i)) }
	gossip := func(i int) string { return net.JoinHostPort(loopback, strconv.Itoa(c.Port+i+4)) }
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: burstClients}}
	defer client.CloseIdleConnections()
	sim := &playground{startNode: c.nodeStarter(ctx, group), state: coordinatorkit.PlaygroundState{Routes: devRoutes, Route: routeOff, Policy: devPolicy, Requests: devRequests}}
	if c.Traffic {
		sim.state.Route = routeRotate
	}
	for i, region := range devRegions {
		redis := miniredis.NewMiniRedis()
		redis.ClockTTL(true)
		if err := redis.Start(); err != nil {
			return err
		}
		defer redis.Close()
		n := node.Config{GRPC: listener(i + 1001)}
		n.Config = assembly.Config{Region: region, Coordinators: []string{"http://" + address(0)}, ReportInterval: devInterval}
		n.Name, n.Listen, n.Gossip, n.Join = "n1", listener(i+1), gossip(i+1), []string{gossip(0)}
		n.Insecure = true // for --bind; a trial has no credentials
		n.Auth = "none"
		n.Advertise = "http://" + address(i+1)
		n.Redis, n.StoreDeadline, n.InProcess = []string{redis.Addr()}, cmp.Or(c.StoreDeadline, devStoreDeadline), true
		if i == 0 && c.local != nil {
			n.ServeApp(c.local)
		}
		r := &devRegion{config: n, redis: redis, client: weirv1connect.NewLimiterServiceClient(client, n.Advertise)}
		sim.regions = append(sim.regions, r)
		sim.state.Regions = append(sim.state.Regions, coordinatorkit.PlaygroundRegion{Name: region, Redis: true})
	}
	hub := coordinator.Config{UsageConfig: c.UsageConfig, ReportInterval: devInterval, DenialRetention: coordinatorkit.DefaultDenialRetention, InMemory: &rows, Playground: sim}
	hub.Settings = process.Settings{Name: "coordinator", Listen: listener(0), Gossip: gossip(0), Insecure: true}

	// The nodes stop first, since they hand their last usage to the coordinator.
	coordinating, stopCoordinator := context.WithCancel(context.WithoutCancel(ctx))
	defer stopCoordinator()
	running, err := hub.Start(coordinating)
	if err != nil {
		return c.withPortRemedy(err)
	}
	group.Go(running.Wait)
	group.Go(func() error {
		defer stopCoordinator()
		<-ctx.Done()
		sim.stopNodes()
		return nil
	})

	group.Go(func() error {
		err := sim.start(ctx, client, "http://"+address(0))
		switch {
		case errors.Is(err, context.Canceled): // by a signal, or by a server that has its own error
			return nil
		case err != nil:
			return err
		}

		c.announce(address)
		return sim.play(ctx)
	})
	return c.withPortRemedy(group.Wait())
}

// rowsWithPolicies returns a database in memory with the example policies.
func rowsWithPolicies(ctx context.Context) (coordinatorkit.Rows, error) {
	rows := coordinatorkit.InMemory()
	policies, err := quota.Parse(devPolicies)
	if err != nil {
		return rows, err
	}

	_, err = coordinatorkit.New(coordinatorkit.Config{Rows: rows}).Policies.Apply(ctx, policystore.Change{Policies: policies, Author: "weir dev", Message: "examples"})
	return rows, err
}

// announce prints where to start. Address 0 is the coordinator's, and the regions follow.
func (c *Config) announce(address func(int) string) {
	fmt.Fprintf(c.Out, "Weir is up: three regions share each limit.\n\n  console             http://%s/console/\n", address(0))
	for i, region := range devRegions {
		fmt.Fprintf(c.Out, "  %-19s http://%s\n", region, address(i+1))
	}
	if c.local != nil {
		fmt.Fprintf(c.Out, "  %-19s %s\n", "your app, limited", c.local.ProxyURL)
	}
	fmt.Fprintf(c.Out, "\nTry, in any region:\n\n  curl -s %s/weir.v1.LimiterService/Check -H 'Content-Type: application/json' -d '{\"attributes\":{\"plan\":\"free\",\"apiKey\":\"ak_1\"}}'\n\n", address(1))
	if c.Traffic {
		fmt.Fprintf(c.Out, "After a minute, most traffic moves from us-east to ap-south. Watch the shares of api-pro and batch-daily\n"+
			"follow it (nodes report every %s here, and every minute by default):\n\n  http://%s/console/policies\n\n", devInterval, address(0))
		fmt.Fprintf(c.Out, "Watch customers use up a monthly quota:\n\n  weir usage top --server http://%s\n\n", address(0))
	}
}
