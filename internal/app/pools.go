package app

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/weirhq/weir/policystore/postgres"
)

// pools are a coordinator's connections to PostgreSQL.
type pools struct {
	// watch is apart from work, which queries to a hung server fill.
	work, watch *pgxpool.Pool
	sockets     sockets // of work
	// started identifies the server that probe last reached, at the time seen.
	started, seen time.Time
}

func (d *Database) openPools(ctx context.Context) (_ *pools, err error) {
	p := &pools{sockets: sockets{opened: map[net.Conn]time.Time{}}}
	if p.watch, err = d.open(ctx); err != nil {
		return nil, err
	}
	config := p.watch.Config()
	dial := config.ConnConfig.DialFunc
	config.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return p.sockets.add(conn), nil
	}
	if p.work, err = pgxpool.NewWithConfig(ctx, config); err != nil {
		p.watch.Close()
		return nil, err
	}
	return p, nil
}

func (p *pools) close() {
	p.work.Close()
	p.watch.Close()
}

// probe is postgres.Probe. When another server answers, it closes the sockets to the former one:
// pgx would wait 15 s for each to end, and open no other in its place. It is not safe for concurrent use.
func (p *pools) probe(ctx context.Context) error {
	began := time.Now()
	started, err := postgres.Probe(ctx, p.watch)
	if err != nil {
		p.work.Reset()
		return err
	}
	if !started.Equal(p.started) {
		p.sockets.closeOlderThan(p.seen)
	}
	p.started, p.seen = started, began
	return nil
}

// sockets are open connections.
type sockets struct {
	mu     sync.Mutex
	opened map[net.Conn]time.Time
}

func (s *sockets) add(conn net.Conn) net.Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.opened[conn] = time.Now()
	return socket{conn, s}
}

func (s *sockets) closeOlderThan(t time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for conn, opened := range s.opened {
		if opened.Before(t) {
			_ = conn.Close() // its user sees the error, and calls socket.Close
		}
	}
}

type socket struct {
	net.Conn
	all *sockets
}

func (s socket) Close() error {
	s.all.mu.Lock()
	defer s.all.mu.Unlock()
	delete(s.all.opened, s.Conn)
	return s.Conn.Close()
}
