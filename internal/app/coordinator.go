package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/weirhq/weir/internal/app/member"
	"github.com/weirhq/weir/internal/base/trace/export"
	"github.com/weirhq/weir/internal/console"
	"github.com/weirhq/weir/internal/control"
	"github.com/weirhq/weir/internal/control/fleet"
	"github.com/weirhq/weir/internal/gen/internalv1/internalv1connect"
	"github.com/weirhq/weir/internal/gossip"
	"github.com/weirhq/weir/internal/rpc/auth"
	services "github.com/weirhq/weir/internal/rpc/control"
	"github.com/weirhq/weir/internal/rpc/peer"
	"github.com/weirhq/weir/internal/rpc/serve"
	"github.com/weirhq/weir/policystore/postgres"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
	"github.com/weirhq/weir/usage"
)

// CoordinatorConfig is one coordinator. Any number may run over one database.
type CoordinatorConfig struct {
	member.Settings
	UsageConfig
	DenialsConfig
	Database       Database
	ReportInterval time.Duration

	// InMemory, when set, replaces the database, and nobody is asked for a token. It and Playground are for weir dev.
	InMemory   *control.Rows
	Playground console.Playground
	// Started, if set, is called when the coordinator has its ports.
	Started func()

	tokens suppliedTokens
	// besideNode says that the process also runs a node, which paces its garbage collector.
	besideNode bool
	// nodeInstallation is that of this node, if it has one. It is known before the node first calls.
	nodeInstallation string
	// migrating says that the process is still preparing the database.
	migrating atomic.Bool
}

// Register adds the flags.
func (c *CoordinatorConfig) Register(f *pflag.FlagSet) {
	c.Settings.Register(f, ":8080", ":7946")
	c.Database.registerWithPool(f)
	c.RegisterUsage(f)
	c.RegisterDenials(f)
	c.tokens.register(f)
	f.Var(quota.DurationFlag(&c.ReportInterval, time.Minute), "report-interval", "interval between rebalances of shares; use the same value on the nodes")
}

func (c *CoordinatorConfig) validate() error {
	switch {
	case c.InMemory == nil && !c.Database.IsSet():
		return errors.New("set the database URL with --postgres or --postgres-file")
	case c.ReportInterval < time.Millisecond:
		return member.ErrReportInterval
	case c.DenialRetention != 0 && c.DenialRetention < time.Hour:
		return errors.New("--denial-retention: must be at least 1h, or 0 to keep no history by minute")
	case c.ShutdownDelay < 0:
		return errShutdownDelay
	}
	return cmp.Or(c.Database.validatePool(), c.tokens.validate())
}

// Run serves until ctx ends.
func (c *CoordinatorConfig) Run(ctx context.Context) error {
	p, err := c.Protect()
	if err := cmp.Or(err, c.validate()); err != nil {
		return fmt.Errorf("%w: %w", quota.ErrInvalid, err)
	}
	ledger, err := c.LedgerConfig()
	if err != nil {
		return err
	}
	if err := c.RequireSecret(p); err != nil {
		return err
	}

	l, err := member.Listen(ctx, "listen", c.Listen)
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }()
	g, err := gossip.Start(c.GossipConfig(p, regional.Member{Name: c.Name}))
	if err != nil {
		return err
	}
	c.WarnIfExposed(p, g, l.Addr())
	return c.run(ctx, coordinatorResources{protection: p, ledger: ledger, http: l, gossip: g})
}

// coordinatorResources is what a coordinator loads and opens before its database.
type coordinatorResources struct {
	protection member.Protection
	ledger     usage.Config
	http       net.Listener
	gossip     *gossip.Gossip
}

// run opens the database and serves until signal has ended and the shutdown delay has passed.
func (c *CoordinatorConfig) run(signal context.Context, r coordinatorResources) error {
	p, l, g, reg := r.protection, r.http, r.gossip, newRegistry()
	ctx, release := afterDelay(signal, c.Name, c.ShutdownDelay)
	defer release()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return g.Run(ctx) }) // first, so that a failed start leaves the cluster too
	transport := p.Transport()
	defer transport.CloseIdleConnections()
	traces := export.Start(ctx, "", c.Name)
	defer traces.Stop()
	config := control.Config{
		Fleet: fleet.Fleet{View: g.View, Holding: g.Holding, Client: &http.Client{Transport: transport}}, Regions: peer.NewClient("", g.View, transport),
		Webhook: r.ledger.Webhook, Registerer: reg, DenialRetention: c.DenialRetention,
		Retention: r.ledger.Retention, HourlyRetention: r.ledger.HourlyRetention, DailyRetention: r.ledger.DailyRetention,
	}
	guard := auth.Guard{Secrets: p.Secrets, AnonymousBootstrap: c.AllowsAnonymousBootstrap(p, l.Addr()), Refused: auth.NewRefusedCounter(reg)}
	var stores *control.Stores
	database := &databaseWatch{}
	if c.InMemory != nil {
		config.Rows = *c.InMemory
		stores = control.New(config)
	} else {
		pools, err := c.Database.openPools(ctx, traces)
		if err != nil {
			return err
		}
		defer pools.close()
		config.Rows = control.InPostgres(pools.work)
		stores = control.New(config)
		database = followDatabase(ctx, group, pools, &guard, stores)
		group.Go(func() error { c.tokens.follow(ctx, pools.work); return nil })
	}
	if c.nodeInstallation != "" {
		stores.Installation.NoteNode(c.nodeInstallation)
	}
	mux, watch := http.NewServeMux(), c.newWatch(g, stores, database, r.ledger.Webhook, reg)
	reg.MustRegister(stores.Topology)
	services.Route(mux, stores)
	mux.Handle(internalv1connect.NewMembershipServiceHandler(services.Membership{Name: c.Name, Gossip: g, Store: stores.Policies.Store}, serve.Options()))
	member.HandleOps(mux, reg, member.UntilStopping(signal, c.readiness(database)))
	mux.Handle(c.doctorRoute(c.NewDoctor(p, g, p.Transport(), l.Addr()), watch, database, stores))
	pages, err := console.New(console.Config{Guard: &guard, Findings: watch.Findings, Playground: c.Playground}.With(stores))
	if err != nil {
		return err
	}
	mux.Handle(console.Path, pages.Handler())
	mux.Handle("GET /{$}", http.RedirectHandler(console.Path, http.StatusFound))
	group.Go(func() error { stores.Run(ctx, c.ReportInterval); return nil })
	if !c.besideNode && c.InMemory == nil { // weir dev has nodes too
		group.Go(func() error { paceGC(ctx, coordinatorGrowth); return nil })
	}
	group.Go(func() error { watch.Run(ctx); return nil })
	group.Go(func() error { pages.Run(ctx); return nil })
	group.Go(func() error {
		return serve.HTTPWithDrain(ctx, p.Listener(l), serve.Turnover{}.Handler(serve.CoordinatorBounds.Handler(traces.Joining(guard.Handler(mux)))), signal.Done(), nil)
	})
	group.Go(c.ReloadJob(ctx, p, g, reg))
	slog.Info("coordinator is up", "name", c.Name, "address", l.Addr(), "gossip", g.Addr())
	if c.Started != nil {
		c.Started()
	}
	return group.Wait()
}

// followDatabase has the guard verify stored tokens, and starts the jobs that notice changes and outages.
func followDatabase(ctx context.Context, group *errgroup.Group, pools *pools, guard *auth.Guard, stores *control.Stores) *databaseWatch {
	policies, lastKnown, database := stores.Policies.Store, &auth.TokenCache{}, newDatabaseWatch()
	guard.Tokens, guard.LastKnown, guard.Bootstrap = auth.StoredTokens{Store: policies}, lastKnown, policies
	group.Go(func() error { return lastKnown.Mirror(ctx, policies) })
	group.Go(func() error { postgres.Listen(ctx, pools.work, policies.Wake); return nil })
	group.Go(func() error { pools.watchForSilence(ctx); return nil })
	group.Go(func() error { database.run(ctx, pools, stores); return nil })
	return database
}
