package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/weirhq/weir/internal/app/member"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/throttle"
	"github.com/weirhq/weir/internal/control"
	"github.com/weirhq/weir/internal/control/pgtx"
	"github.com/weirhq/weir/internal/credentials"
	"github.com/weirhq/weir/internal/node/follow"
	"github.com/weirhq/weir/internal/node/slot"
	"github.com/weirhq/weir/migrations"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/policystore/postgres"
	"github.com/weirhq/weir/quota"
)

// SingleConfig is weir serve: a node and a coordinator in one process.
type SingleConfig struct {
	// Terminal receives the first admin token. It is nil if the output goes elsewhere, such as to a log.
	Terminal io.Writer

	node        RegionalConfig
	coordinator CoordinatorConfig
	bind        string
	// snapshotFlag tells an empty value from none.
	snapshotFlag *pflag.Flag
}

// Register adds the flags of a node, and those that only a coordinator has.
func (c *SingleConfig) Register(f *pflag.FlagSet) {
	node := pflag.NewFlagSet("node", pflag.ContinueOnError)
	c.node.Register(node)
	node.Lookup("listen").Usage = "address of the node's HTTP listener, for checks"
	node.Lookup("join").Usage = "gossip addresses (host:port) of further coordinators"
	node.Lookup("coordinator").Usage = "URLs of further coordinators, to which the node fails over"
	node.Lookup("secret").Usage += " (default: made at the first start, and kept beside --snapshot or in the user's configuration directory)"
	c.snapshotFlag = node.Lookup("snapshot")
	c.snapshotFlag.Usage += `; "" keeps none (default: a file for this database in the user's configuration directory)`
	for _, name := range []string{"shutdown-delay", "shutdown-grace"} { // one machine has no other node or coordinator to wait for
		node.Lookup(name).DefValue = "0"
	}
	c.node.ShutdownDelay, c.node.ShutdownGrace = 0, 0
	node.VisitAll(func(flag *pflag.Flag) {
		if flag.Name != "policies" && flag.Name != "insecure" {
			f.AddFlag(flag)
		}
	})
	c.coordinator.Database.registerWithPool(f)
	c.coordinator.RegisterUsage(f)
	c.coordinator.RegisterDenials(f)
	c.coordinator.tokens.register(f)
	f.StringVar(&c.coordinator.Listen, "coordinator-listen", ":8080", "address of the coordinator's HTTP listener, for the console and the CLI")
	f.StringVar(&c.coordinator.Gossip, "coordinator-gossip", ":7946", "address of the coordinator's gossip listener, TCP and UDP")
	f.StringVar(&c.bind, "bind", "127.0.0.1", "IP address of each listener that names no host, except those for --app; 0.0.0.0 accepts connections from other machines, and needs --auth")
}

// ServeApp lets the proxy of this process call the node.
func (c *SingleConfig) ServeApp(node *LocalNode) { c.node.ServeApp(node) }

// connect completes the addresses, gives the coordinator the settings that both parts share, and points the node at it.
func (c *SingleConfig) connect() (coordinatorURL string, err error) {
	if err := CheckBind(c.bind); err != nil {
		return "", err
	}
	node, coordinator := &c.node, &c.coordinator
	for _, l := range c.listeners() {
		*l.address, err = bindAddress(l.flag, *l.address, c.bind)
		if err != nil {
			return "", err
		}
	}
	shared := node.Settings
	shared.Listen, shared.Gossip = coordinator.Listen, coordinator.Gossip
	if host, _, err := net.SplitHostPort(shared.GossipAdvertise); err == nil {
		shared.GossipAdvertise = host // the port is the node's
	}
	coordinator.Settings = shared
	coordinator.ReportInterval = node.ReportInterval
	coordinator.besideNode = true
	node.BesideCoordinator = true
	p, err := node.Protect()
	if err != nil {
		return "", err
	}
	coordinatorURL = p.Scheme() + OnThisHost(coordinator.Listen)
	node.Coordinators = append([]string{coordinatorURL}, node.Coordinators...)
	node.Join = append([]string{OnThisHost(coordinator.Gossip)}, node.Join...)
	return coordinatorURL, errors.Join(c.makeSiblings(p, coordinatorURL), node.Validate(), node.validateServer(), node.requireAuthChoice(), coordinator.validate())
}

// makeSiblings lets the node and the coordinator call each other under any name.
func (c *SingleConfig) makeSiblings(p member.Protection, coordinatorURL string) error {
	listener, err := net.ResolveTCPAddr("tcp", c.node.Listen)
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}

	// The coordinator needs the node's URL before the node has started.
	host, port, _ := net.SplitHostPort(listener.String())
	if listener.IP.IsUnspecified() {
		host, _ = os.Hostname()
	}
	c.node.Advertise = cmp.Or(c.node.Advertise, p.Scheme()+net.JoinHostPort(host, port))

	c.node.Sibling = &credentials.Sibling{URL: coordinatorURL, LocalURL: coordinatorURL, TLS: p.TLS}
	c.coordinator.Sibling = &credentials.Sibling{URL: c.node.Advertise, LocalURL: p.Scheme() + OnThisHost(listener.String()), TLS: p.TLS}
	return nil
}

// bindAddress completes the address of a listener that names no host.
func bindAddress(flag, address, bind string) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || port == "0" || port == "" {
		return "", fmt.Errorf("--%s: %q has no port; write :PORT or HOST:PORT", flag, address)
	}
	return net.JoinHostPort(cmp.Or(host, bind), port), nil
}

// CheckBind validates the flag --bind.
func CheckBind(bind string) error {
	if _, err := netip.ParseAddr(bind); err != nil {
		return fmt.Errorf("--bind: %q is no IP address; write one such as 127.0.0.1 or 0.0.0.0, without a port", bind)
	}
	return nil
}

// OnThisHost returns an address under which this process reaches one of its listeners.
func OnThisHost(listener string) string {
	host, port, _ := net.SplitHostPort(listener)
	if net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}

// Run serves until ctx ends. The node stops first, since it hands its last usage to the coordinator.
func (c *SingleConfig) Run(ctx context.Context) error {
	secret := c.makeSecret()
	coordinatorURL, err := c.connect()
	if err != nil {
		return fmt.Errorf("%w: %w", quota.ErrInvalid, err)
	}
	if err := c.useDefaultSnapshot(ctx); err != nil {
		return err
	}

	before := follow.ReadSnapshot(slot.Newest(c.node.Snapshot))
	c.coordinator.nodeInstallation = before.Installation

	// A node that has policies can enforce them, so it waits neither for the database nor for a migration.
	hasPolicies := before.Set.Revision > 0
	if !hasPolicies {
		if err := c.awaitDatabase(ctx); err != nil {
			return err
		}
		hasPolicies = c.coordinator.Database.hasPolicies(ctx)
	}
	if err := c.tryPorts(ctx); err != nil {
		return err
	}
	if !hasPolicies {
		if err := c.prepare(ctx); err != nil {
			return err
		}
	}
	if err := c.keepSecret(secret); err != nil {
		return err
	}

	group, ctx := errgroup.WithContext(ctx)
	if hasPolicies {
		c.prepareInBackground(ctx, group)
	}
	coordinating, stop := context.WithCancel(context.WithoutCancel(ctx))
	group.Go(func() error { return c.coordinator.Run(coordinating) })
	group.Go(func() error { defer stop(); return c.node.Run(ctx) })
	slog.Info("starting a node and a coordinator", "console", coordinatorURL+"/console/")
	return group.Wait()
}

// awaitDatabase does not give up while the process serves an app, whose site would go down with it.
func (c *SingleConfig) awaitDatabase(ctx context.Context) error {
	for {
		err := c.coordinator.Database.Await(ctx)
		if err == nil || c.node.local == nil || ctx.Err() != nil {
			return err
		}
		slog.WarnContext(ctx, "serving the app without limits until PostgreSQL is up", "error", err)
	}
}

// migrationHeadStart lets a migration that nothing holds up finish before the coordinator needs its tables.
const migrationHeadStart = time.Second

// prepareInBackground repeats prepare until it succeeds. It returns after the first attempt, or after the head start.
func (c *SingleConfig) prepareInBackground(ctx context.Context, group *errgroup.Group) {
	tried := make(chan struct{})
	c.coordinator.migrating.Store(true)
	group.Go(func() error {
		defer c.coordinator.migrating.Store(false)
		err := c.prepare(ctx)
		close(tried)

		var log throttle.Log
		for err != nil && background.Sleep(ctx, time.Second) {
			log.Warn(ctx, "cannot migrate the database; retrying while the node runs", "error", err)
			err = c.prepare(ctx)
		}
		return nil
	})

	select {
	case <-tried:
	case <-time.After(migrationHeadStart):
		slog.InfoContext(ctx, "the migration continues in the background; usage is stored when it has finished")
	}
}

// prepare migrates the database, and gives it its first tokens.
func (c *SingleConfig) prepare(ctx context.Context) error {
	database := &c.coordinator.Database
	url, err := database.URL()
	if err != nil {
		return err
	}
	pool, err := database.open(ctx)
	if err != nil {
		return err
	}
	defer closePools(pool)
	_, err = postgres.Probe(ctx, pool)       // unlike a migration, it has a timeout and names the remedy
	if errors.Is(err, pgtx.ErrUnreachable) { // its remedy is for a coordinator's clients
		return errors.New("--postgres: the database cannot be reached; the warning above has the cause")
	} else if err != nil {
		return fmt.Errorf("--postgres: %w", err)
	}
	if err := migrations.Up(ctx, url); err != nil {
		return err
	}

	if !c.coordinator.tokens.hasAdmin() {
		if err := c.offerAdminToken(ctx, control.New(control.Config{Rows: control.InPostgres(pool)}).Policies.Store); err != nil {
			return err
		}
	}
	// A revoked token must not stop the start. The coordinator tries again, and logs each refusal.
	if err := c.coordinator.tokens.store(ctx, pool); errors.Is(err, quota.ErrUnavailable) {
		return err
	}
	return nil
}

const bootstrapCommand = "weir token bootstrap NAME --postgres URL"

// offerAdminToken shows a new database's first token on the terminal. In any other case without an admin, it logs how to create one.
func (c *SingleConfig) offerAdminToken(ctx context.Context, store *policystore.Store) error {
	tokens, err := store.Tokens(ctx)
	if err != nil || slices.ContainsFunc(tokens, policystore.Token.IsAdmin) {
		return err
	}
	if c.Terminal == nil || len(tokens) > 0 {
		slog.WarnContext(ctx, "there is no admin token for the CLI and the console; create one with "+bootstrapCommand)
		return nil
	}

	secret, err := store.BootstrapToken(ctx, "weir serve", policystore.Token{Name: "admin", Role: policystore.Admin})
	if errors.Is(err, quota.ErrConflict) { // another process has printed one
		return nil
	} else if err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.Terminal, "This admin token is shown only once. Save it, for the CLI and the console:\n\n  export WEIR_TOKEN=%s\n\n", secret)
	if err != nil {
		return fmt.Errorf("cannot print the first admin token: %w; create another with %s", err, bootstrapCommand)
	}
	return nil
}
