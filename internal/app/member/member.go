package app

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/weirhq/weir/internal/base/version"
	"github.com/weirhq/weir/internal/credentials"
	"github.com/weirhq/weir/internal/gossip"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// cluster holds the settings that nodes and coordinators have in common.
type cluster struct {
	Name, Listen            string
	Gossip, GossipAdvertise string
	Join                    []string
	Secrets                 credentials.SecretSource
	TLS                     credentials.TLSFiles
	Auth, ClientAuth        string
	ShutdownDelay           time.Duration
	// FindingsGrace replaces doctor.DefaultGrace in tests. It has no flag.
	FindingsGrace time.Duration
}

func (c *cluster) register(f *pflag.FlagSet, listen, gossip string) {
	host, _ := os.Hostname()
	f.StringVar(&c.Name, "name", host, "name of this process, unique in its region")
	f.StringVar(&c.Listen, "listen", listen, "address of the HTTP listener")
	f.StringVar(&c.Gossip, "gossip", gossip, "address of the gossip listener, TCP and UDP")
	f.StringVar(&c.GossipAdvertise, "gossip-advertise", "", "host or host:port at which other members reach --gossip, when it is behind NAT")
	f.StringSliceVar(&c.Join, "join", nil, "seed addresses (host:port) for joining the cluster; list the coordinators")
	f.Var(quota.DurationFlag(&c.ShutdownDelay, defaultShutdownDelay), "shutdown-delay", "after SIGTERM, keep serving for this time while health checks fail and callers are asked to reconnect")
	c.Secrets.Register(f)
	c.TLS.Register(f)
	f.StringVar(&c.ClientAuth, "tls-client-auth", "none", "none, optional or required: verify client certificates against --tls-ca; a verified client has role caller")
	f.StringVar(&c.Auth, "auth", "none", "none or required: callers of a node need a token or client certificate, and the first admin token needs the cluster secret")
}

func (c *cluster) authRequired() bool { return c.Auth == "required" }

var clientAuthModes = map[string]tls.ClientAuthType{
	"none": tls.NoClientCert, "optional": tls.VerifyClientCertIfGiven, "required": tls.RequireAndVerifyClientCert,
}

// protection is a process's loaded certificates and secrets.
type protection struct {
	tls     *credentials.TLS
	secrets *credentials.Secrets
	// server is nil when the listeners do not use TLS.
	server *tls.Config
}

// protect validates the security flags and reads their files.
func (c *cluster) protect() (p protection, err error) {
	if p.tls, err = credentials.LoadTLS(c.TLS); err != nil {
		return p, err
	}
	if p.secrets, err = credentials.LoadSecrets(c.Secrets); err != nil {
		return p, err
	}
	clients, known := clientAuthModes[cmp.Or(c.ClientAuth, "none")]
	switch {
	case !known:
		return p, fmt.Errorf("--tls-client-auth: cannot be %q; use none, optional or required", c.ClientAuth)
	case clients != tls.NoClientCert && (c.TLS.Cert == "" || c.TLS.CA == ""):
		return p, errors.New("--tls-client-auth needs --tls-cert, --tls-key and --tls-ca")
	case cmp.Or(c.Auth, "none") != "none" && !c.authRequired():
		return p, fmt.Errorf("--auth: cannot be %q; use none or required", c.Auth)
	case c.authRequired() && p.secrets.Primary() == "":
		return p, errors.New("--auth required needs a cluster secret; set --secret or --secret-file")
	}
	p.server = p.tls.ServerConfig(clients)
	return p, nil
}

// listener adds TLS to an HTTP listener, when it is configured.
func (p protection) listener(l net.Listener) net.Listener {
	if p.server == nil {
		return l
	}
	return tls.NewListener(l, p.server)
}

func (p protection) scheme() string {
	if p.server == nil {
		return "http://"
	}
	return "https://"
}

// transport is for calls to other members of the cluster.
func (p protection) transport() *credentials.Transport {
	return credentials.NewTransport(p.tls, p.secrets.Primary)
}

// startGossip joins the cluster with this process's version and features. A node stays hidden until it is announced.
func (c *cluster) startGossip(p protection, self regional.Member, regions []string) (*gossip.Gossip, error) {
	self.Version, self.Features = version.String(), wire.Features()
	return gossip.Start(gossip.Config{
		Self: self, Hidden: self.Region != "", Bind: c.Gossip, Advertise: c.GossipAdvertise, Join: c.Join, Regions: regions,
		Secret: p.secrets.Primary(), Accept: p.secrets.All(),
	})
}

// warnIfExposed names the protection that is off on a server that other hosts can reach.
func (c *cluster) warnIfExposed(p protection, g *gossip.Gossip, listeners ...net.Addr) {
	if missing := c.missingProtection(p, g.Loopback(), listeners); len(missing) > 0 {
		slog.Warn("listening beyond loopback without full protection; see docs/security.md", "missing", strings.Join(missing, ", "))
	}
}

func (c *cluster) missingProtection(p protection, localGossip bool, listeners []net.Addr) (missing []string) {
	exposed := slices.ContainsFunc(listeners, func(a net.Addr) bool {
		address, err := netip.ParseAddrPort(a.String())
		return err != nil || !address.Addr().IsLoopback()
	})
	if exposed && p.server == nil {
		missing = append(missing, "--tls-cert")
	}
	if exposed && !c.authRequired() {
		missing = append(missing, "--auth required")
	}
	if (exposed || !localGossip) && p.secrets.Primary() == "" {
		missing = append(missing, "--secret")
	}
	return missing
}

func listen(ctx context.Context, flag, address string) (net.Listener, error) {
	var lc net.ListenConfig
	l, err := lc.Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", flag, err)
	}
	return l, nil
}
