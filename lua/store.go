// Package lua keeps limits in Redis: the scripts, and the store that calls them.
//
// The store only reports failures, and the limiter applies onStoreFailure: one request can match policies with
// different failure modes. Package internal/redisclient holds the connections.
//
// Package regional is the limiter that calls the store, and package quota defines its requests.
package lua

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/weirhq/weir/internal/model/extra"
	"github.com/weirhq/weir/internal/redisclient"
)

// Options say where Redis is.
type Options struct {
	// Passwords replaces the fixed passwords.
	Passwords extra.Passwords `json:"-"`
	// Logger replaces the default logger.
	Logger *slog.Logger `json:"-"`

	// Addrs are host:port of a standalone server, of some nodes of a cluster, or of the Sentinels.
	Addrs              []string
	Username, Password string
	// TLS is nil for plain connections.
	TLS *tls.Config
	// Deadline is how long calls wait for a reply from a shard; 0 is 50 ms. Load can extend it up to 500 ms.
	Deadline time.Duration
	// Dialer opens connections in place of TCP and the TLS option; it may be nil.
	Dialer func(ctx context.Context, network, addr string) (net.Conn, error)
	// DB is the database number. A cluster has only database 0.
	DB int
	// Sentinel is set if Addrs are Sentinels. TLS and Dialer apply to them too.
	Sentinel *Sentinel
}

// Sentinel selects a primary that Redis Sentinel monitors.
type Sentinel struct {
	// Master is the primary's name in the Sentinel configuration.
	Master string
	// Username and Password authenticate to the Sentinels, not to the primary.
	Username, Password string
}

// Store is a Redis server or cluster. It needs none to start, and fails with
// quota.ErrUnavailable until there is one. Safe for concurrent use.
type Store struct {
	extras extra.Store
	client *redisclient.Client
}

// Extras returns what Redis offers beyond a store in memory.
func (s *Store) Extras() extra.Store { return s.extras }

// New returns a store that connects when it is first called.
func New(o Options, reg prometheus.Registerer) *Store {
	s := &Store{client: redisclient.New(o.forClient(), reg)}
	shards := &health{store: s, seeds: slices.Clone(o.Addrs)}
	s.extras = extra.Store{
		Homes: learnedHomes{s}, Reports: reports{s}, Lives: s.lives, Claim: s.claim, MarkedRegion: s.markedRegion, Health: shards,
		Clusters: s.marksIn(clustersKey), Sources: s.marksIn(sourcesKey), SharedBy: s.client.SharedBy,
	}
	if reg != nil {
		reg.MustRegister(serverStats{s.client.Direct}, shards)
	}
	return s
}

func (o Options) forClient() redisclient.Options {
	current := o.Passwords
	client := redisclient.Options{
		Addrs: o.Addrs, Dial: o.Dialer, Login: login(o.Username, o.Password, current.Redis), DB: o.DB,
		Deadline: cmp.Or(o.Deadline, redisclient.DefaultDeadline), Scripts: sources, Logger: o.Logger,
	}
	switch {
	case o.Dialer != nil:
	case o.TLS != nil:
		client.Dial = (&tls.Dialer{Config: o.TLS}).DialContext
	default:
		client.Dial = new(net.Dialer).DialContext
	}
	if s := o.Sentinel; s != nil {
		client.Sentinel = &redisclient.Sentinel{Master: s.Master, Login: login(s.Username, s.Password, current.Sentinel)}
	}
	return client
}

func login(username, password string, current func() string) redisclient.Login {
	if current == nil {
		current = func() string { return password }
	}
	return redisclient.Login{Username: username, Password: current}
}

// Close ends all connections. Calls under way fail.
func (s *Store) Close() error { return s.client.Close() }
