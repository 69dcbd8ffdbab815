package app

import (
	"context"
	"fmt"
	"io"
	"net"

	"github.com/weirhq/weir/internal/app/member"
)

// singleListener is an address on which weir serve listens.
type singleListener struct {
	flag    string
	address *string
	alsoUDP bool
}

func (c *SingleConfig) listeners() []singleListener {
	return []singleListener{
		{flag: "listen", address: &c.node.Listen},
		{flag: "grpc", address: &c.node.GRPC},
		{flag: "gossip", address: &c.node.Gossip, alsoUDP: true},
		{flag: "coordinator-listen", address: &c.coordinator.Listen},
		{flag: "coordinator-gossip", address: &c.coordinator.Gossip, alsoUDP: true},
	}
}

// tryPorts opens all listeners, and closes them again. The node and the coordinator start at the
// same time, so one would otherwise log that it is up while the other fails on a port.
func (c *SingleConfig) tryPorts(ctx context.Context) error {
	var opened []io.Closer
	defer func() {
		for _, socket := range opened {
			_ = socket.Close()
		}
	}()

	for _, l := range c.listeners() {
		tcp, err := member.Listen(ctx, l.flag, *l.address)
		if err != nil {
			return err
		}
		opened = append(opened, tcp)

		if l.alsoUDP {
			udp, err := new(net.ListenConfig).ListenPacket(ctx, "udp", *l.address)
			if err != nil {
				return fmt.Errorf("--%s: %w", l.flag, err)
			}
			opened = append(opened, udp)
		}
	}
	return nil
}
