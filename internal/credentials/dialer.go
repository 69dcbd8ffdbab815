package credentials

import (
	"context"
	"net"
)

// dialer opens connections that can be closed together. An http.Transport closes only idle ones.
type dialer struct {
	open     context.Context //nolint:containedctx // the lifetime of the connections, not of a call
	closeAll context.CancelFunc
}

func newDialer() *dialer {
	d := &dialer{}
	d.open, d.closeAll = context.WithCancel(context.Background())
	return d
}

func (d *dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: networkTimeout}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return d.own(conn), nil
}

func (d *dialer) own(conn net.Conn) net.Conn {
	return &ownedConn{Conn: conn, disown: context.AfterFunc(d.open, func() { _ = conn.Close() })}
}

type ownedConn struct {
	net.Conn
	disown func() bool
}

func (c *ownedConn) Close() error {
	c.disown()
	return c.Conn.Close()
}
