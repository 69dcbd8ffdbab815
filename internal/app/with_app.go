package app

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/weirhq/weir/internal/proxy"
	"github.com/weirhq/weir/quota"
)

// appShutdownGrace leaves the node time for its last usage report, within defaultShutdownGrace.
const appShutdownGrace = 15 * time.Second

var (
	// distantNodeFlags are those of weir proxy that a node does not need.
	distantNodeFlags = []string{"node", "token", "token-file", "tls-server-name"}
	prefixedFlags    = regexp.MustCompile(`--(listen|tls-cert|tls-key|tls-ca|trusted-proxies|shutdown-delay|shutdown-grace)\b`)
)

// withAppPrefix renames the flags in a text about weir proxy.
func withAppPrefix(text string) string {
	return prefixedFlags.ReplaceAllString(text, "--"+proxy.AppPrefix+"$1")
}

// NodeServer is a command whose process has a node.
type NodeServer interface {
	Register(f *pflag.FlagSet)
	Run(ctx context.Context) error
	// ServeApp makes Run decide the checks of the process's proxy.
	ServeApp(node *LocalNode)
}

// WithApp is a NodeServer with the flag --app, which runs weir proxy in the same process.
type WithApp struct {
	Server NodeServer
	// Bind, if set, points to the IP address of the app's port, for an --app-listen that names no host.
	Bind *string

	proxy ProxyConfig
	flags []*pflag.Flag
}

// Register adds the server's flags, and those of weir proxy.
func (c *WithApp) Register(f *pflag.FlagSet) {
	c.Server.Register(f)

	own := pflag.NewFlagSet("proxy", pflag.ContinueOnError)
	c.proxy.Register(own)
	c.proxy.shutdownGrace = appShutdownGrace
	own.Lookup("shutdown-grace").DefValue = appShutdownGrace.String()
	own.Lookup("shutdown-grace").Usage = "until this time after SIGTERM, let requests and sockets finish; keep it 15s below the time to SIGKILL"
	own.Lookup("tls-ca").Usage = "PEM file with the certificate authorities of the app (default: the system's)"
	own.Lookup("app").Usage = "also run weir proxy in this process: " + own.Lookup("app").Usage

	own.VisitAll(func(flag *pflag.Flag) {
		if slices.Contains(distantNodeFlags, flag.Name) {
			return
		}
		if flag.Name != "app" {
			flag.Usage = "for --app: " + withAppPrefix(flag.Usage)
		}
		flag.Name = withAppPrefix("--" + flag.Name)[len("--"):]

		f.AddFlag(flag)
		c.flags = append(c.flags, flag)
	})
}

// Run serves until ctx ends. The app's port opens before the node starts, and the node stops after the last request.
func (c *WithApp) Run(ctx context.Context) error {
	if c.proxy.app == "" {
		if i := slices.IndexFunc(c.flags, func(flag *pflag.Flag) bool { return flag.Changed && flag.Name != "app" }); i >= 0 {
			return fmt.Errorf("%w: --%s: has no effect without --app; set --app to the app's URL, or remove the flag and its variable", quota.ErrInvalid, c.flags[i].Name)
		}
		return c.Server.Run(ctx)
	}
	if c.Bind != nil && strings.HasPrefix(c.proxy.listen, ":") {
		if err := CheckBind(*c.Bind); err != nil {
			return fmt.Errorf("%w: %w", quota.ErrInvalid, err)
		}
		c.proxy.listen = net.JoinHostPort(*c.Bind, c.proxy.listen[len(":"):])
	}

	group, ctx := errgroup.WithContext(ctx)
	drained := make(chan struct{})
	node := &LocalNode{stopping: ctx.Done(), drained: drained}
	c.Server.ServeApp(node)

	p := &proxyProcess{ProxyConfig: &c.proxy, registry: newRegistry(), local: node}
	p.handler.BesideNode = true
	closePorts, err := p.open(ctx)
	if err != nil {
		return errors.New(withAppPrefix(err.Error()))
	}
	defer closePorts()
	node.ProxyURL = p.protection.Scheme() + OnThisHost(p.callers.Addr().String())

	group.Go(func() error { defer close(drained); return p.serve(ctx) })
	group.Go(func() error { return c.Server.Run(ctx) })
	return group.Wait()
}
