package nodes

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"time"
)

const (
	// maxHandshakes to one address run at a time.
	maxHandshakes = 4
	// handshakeTurn is how long a handshake may keep others waiting. Behind a load balancer,
	// they may reach a healthy node while it hangs.
	handshakeTurn = 100 * time.Millisecond
	// handshakeTimeout includes the wait for a turn. A dial outlives the call that caused it.
	handshakeTimeout = 10 * time.Second
)

// handshakes makes TLS handshakes take turns. A burst opens a connection for each check in flight.
// If all those handshakes shared the CPU, none would end before the checks time out. In turn, the
// first ones end early, and http.Transport sends the waiting checks over their connections.
type handshakes struct {
	mu      sync.Mutex
	running map[string]chan struct{} // by address
}

// secure returns a TLS connection over conn, or else closes conn.
func (h *handshakes) secure(ctx context.Context, conn net.Conn, address string, config *tls.Config) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()

	secured := tls.Client(conn, withServerName(config, address))
	if err := h.inTurn(ctx, address, secured.HandshakeContext); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return secured, nil
}

func (h *handshakes) inTurn(ctx context.Context, address string, handshake func(context.Context) error) error {
	running := h.runningAt(address)
	select {
	case running <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}

	endTurn := sync.OnceFunc(func() { <-running })
	defer endTurn()
	overdue := time.AfterFunc(handshakeTurn, endTurn)
	defer overdue.Stop()

	return handshake(ctx)
}

func (h *handshakes) runningAt(address string) chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.running[address] == nil {
		h.running[address] = make(chan struct{}, maxHandshakes)
	}
	return h.running[address]
}

// withServerName returns a copy of config that verifies the address's host, unless it names one.
func withServerName(config *tls.Config, address string) *tls.Config {
	config = config.Clone()
	if config == nil {
		config = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	if config.ServerName == "" {
		config.ServerName, _, _ = net.SplitHostPort(address) // it has just been dialled
	}
	return config
}
