// Package lua keeps limits in Redis: the scripts, and the store that calls them.
package lua

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// Options say where Redis is.
type Options struct {
	// Addrs are host:port of one server, or of some nodes of a cluster, which lead to the others.
	Addrs              []string
	Username, Password string
	// TLS is nil for plain connections.
	TLS *tls.Config
	// Deadline is how long a shard may say nothing before those who wait for it fail; 0 is 5 ms.
	Deadline time.Duration
	// Dialer reaches a server inside this process; nil is TCP.
	Dialer func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Store is a Redis server or cluster. It needs none to start, and fails with
// quota.ErrUnavailable until there is one. Safe for concurrent use.
type Store struct {
	client   *redis.ClusterClient
	deadline time.Duration
	metrics  metrics
	known    atomic.Bool // the client knows the cluster, and says without asking where keys live

	mu     sync.Mutex
	shards map[string]*shard // by address; "" serves until the cluster is known
	work   sync.WaitGroup
}

// New returns a store that connects when it is first called.
func New(o Options, reg prometheus.Registerer) *Store {
	logging.Disable() // all that go-redis has to say comes back as errors
	s := &Store{deadline: cmp.Or(o.Deadline, 5*time.Millisecond), metrics: newMetrics(reg), shards: map[string]*shard{}}
	s.client = redis.NewClusterClient(&redis.ClusterOptions{
		// The client appends to Addrs. It must send nothing twice: see call.NoRetry.
		Addrs: slices.Clone(o.Addrs), MaxRetries: -1, MinRetryBackoff: -1, DialerRetries: 1,
		Username: o.Username, Password: o.Password, TLSConfig: o.TLS, Dialer: o.Dialer,
		DialTimeout: pipelineTimeout / 2, ReadTimeout: pipelineTimeout, Protocol: 2,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
	s.client.OnNewNode(func(node *redis.Client) { node.AddHook(s.shard(node.Options().Addr)) })
	if reg != nil {
		reg.MustRegister(processors{s.client})
	}
	return s
}

// Close ends all connections. Calls under way fail.
func (s *Store) Close() error {
	err := s.client.Close()
	s.work.Wait()
	return err
}
