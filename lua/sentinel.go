package lua

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// sentinelRefresh is how often a store in use asks for the primary. After a planned
// failover the old primary accepts writes for several seconds, so errors come too late.
const sentinelRefresh = 500 * time.Millisecond

// Sentinel selects a primary that Redis Sentinel monitors.
type Sentinel struct {
	// Master is the primary's name in the Sentinel configuration.
	Master string
	// Username and Password authenticate to the Sentinels, not to the primary.
	Username, Password string
}

// sentinels finds the current primary.
type sentinels struct {
	master  string
	addrs   []string
	clients []*redis.SentinelClient

	mu          sync.Mutex
	current     int // index of the Sentinel to ask first
	last        []redis.ClusterSlot
	unreachable bool
}

func newSentinels(o Options) *sentinels {
	s := &sentinels{master: o.Sentinel.Master}
	for _, addr := range o.Addrs {
		s.addrs = append(s.addrs, addr)
		s.clients = append(s.clients, redis.NewSentinelClient(&redis.Options{
			Addr: addr, Username: o.Sentinel.Username, Password: o.Sentinel.Password, TLSConfig: o.TLS, Dialer: o.Dialer,
			MaxRetries: -1, DialerRetries: 1, DialTimeout: dialTimeout, ReadTimeout: dialTimeout, Protocol: 2,
		}))
	}
	return s
}

// slots presents the primary as a cluster of one node. If no Sentinel answers, the last known primary stays in use.
func (s *sentinels) slots(ctx context.Context) ([]redis.ClusterSlot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	failure := errors.New("no Sentinel names the primary")
	for range s.clients {
		addr, err := s.clients[s.current].GetMasterAddrByName(ctx, s.master).Result()
		switch {
		case len(addr) == 2:
			s.last, s.unreachable = allSlotsOn(net.JoinHostPort(addr[0], addr[1])), false
			return s.last, nil
		case errors.Is(err, redis.ErrClosed), ctx.Err() != nil:
			return nil, errors.Join(err, ctx.Err())
		case err == nil, errors.Is(err, redis.Nil):
			err = fmt.Errorf("no master is named %q; SENTINEL MASTERS lists the names", s.master)
		}
		failure = fmt.Errorf("%w; %s: %w", failure, s.addrs[s.current], err)
		s.current = (s.current + 1) % len(s.clients)
	}
	if s.last == nil {
		return nil, failure
	}
	if !s.unreachable {
		slog.Warn("redis sentinels are unavailable; using the last known primary", "error", failure)
	}
	s.unreachable = true
	return s.last, nil
}

func (s *sentinels) close() (err error) {
	for _, c := range s.clients {
		err = errors.Join(err, c.Close())
	}
	return err
}
