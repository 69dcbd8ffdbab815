package lua

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
)

// A shard hooks into the go-redis client of its server, to see connections and pipelines.
var _ redis.Hook = (*shard)(nil)

// socket is a network connection to the shard's server, below TLS.
type socket struct {
	conn net.Conn
	raw  syscall.RawConn
}

// DialHook tracks the server's connections.
func (s *shard) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := next(ctx, network, addr)
		if err != nil {
			return nil, fmt.Errorf("%w to %s: %w", errDial, addr, err)
		}
		s.track(conn)
		return conn, nil
	}
}

func (s *shard) track(conn net.Conn) {
	if t, ok := conn.(*tls.Conn); ok {
		conn = t.NetConn()
	}
	c, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := c.SyscallConn(); err == nil {
		s.unread() // drops closed connections from the list
		s.socketsMu.Lock()
		defer s.socketsMu.Unlock()
		s.sockets = append(s.sockets, socket{conn, raw})
	}
}

// unread reports whether Redis has sent data that this node has not read yet.
func (s *shard) unread() (some bool) {
	s.socketsMu.Lock()
	defer s.socketsMu.Unlock()
	s.sockets = slices.DeleteFunc(s.sockets, func(c socket) bool {
		return c.raw.Control(func(fd uintptr) { some = some || readable(fd) }) != nil // it is closed
	})
	return some
}

// disconnect closes the server's connections, so that its address is resolved and dialled again.
func (s *shard) disconnect() {
	s.socketsMu.Lock()
	defer s.socketsMu.Unlock()
	for _, c := range s.sockets {
		_ = c.conn.Close() // fails only if it is closed already
	}
	s.sockets = nil
}

// ProcessPipelineHook records that a pipeline waits for this server, and whether its calls may have reached it.
func (s *shard) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		// After a redirect or a failed dial, go-redis would keep that error in place
		// of a later network error, and an applied call would look refused.
		for _, cmd := range cmds {
			cmd.SetErr(nil)
		}
		if i := slices.IndexFunc(cmds, isCall); i >= 0 { // ASKING precedes a redirected call
			first, _ := cmds[i].(*call)
			sender := first.shard
			if sender != s && s.takeOver(cmds) {
				return nil
			}
			defer sender.waitFor(first.pipeline, s)()
		}
		err := next(ctx, cmds)
		server := s
		// Replies to the calls are not returned here: this one answers AUTH or SELECT.
		if err != nil && (errors.Is(err, errDial) || isReply(err)) {
			server = nil
		}
		for _, cmd := range cmds {
			if c, ok := cmd.(*call); ok {
				c.sentTo = server
			}
		}
		return err
	}
}

func isCall(cmd redis.Cmder) bool {
	_, ok := cmd.(*call)
	return ok
}

// takeOver has another shard's calls for this server move to this shard's queue, unsent, and reports whether they do.
// If this server hangs, it then holds up no other shard's pipeline. A call moves only once.
func (s *shard) takeOver(cmds []redis.Cmder) bool {
	for _, cmd := range cmds {
		if c, ok := cmd.(*call); ok && (c.movedTo != nil || c.shard.addr == "") {
			return false
		}
	}
	for _, cmd := range cmds {
		if c, ok := cmd.(*call); ok {
			c.movedTo, c.sentTo = s, nil
		}
	}
	return true
}

// waitFor notes that a pipeline of the shard waits for a server, until done is called.
func (s *shard) waitFor(p *pipeline, server *shard) (done func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.servers, p.sentAt, p.discovering, p.looks = append(p.servers, server), time.Now(), false, 0
	if s.underWay == p {
		s.giveUp.Reset(pipelineTimeout)
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		p.servers = slices.DeleteFunc(p.servers, func(other *shard) bool { return other == server })
	}
}

// ProcessHook bounds single commands, and presents a standalone server as a cluster of one node. Servers and proxies
// report a disabled, unknown or forbidden CLUSTER command in many wordings, so every
// error reply counts except those that describe the server's state.
func (s *shard) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		ctx, cancel := context.WithTimeout(ctx, pipelineTimeout) // only pipelines wait for lateReply
		defer cancel()
		err := next(ctx, cmd)
		if err != nil && !isReply(err) && cmd.Name() == "hello" {
			return fmt.Errorf("%w to %s: %w", errDial, s.addr, err)
		}
		slots, ok := cmd.(*redis.ClusterSlotsCmd)
		if !ok || !isReply(err) || isRefusal(err) && !redis.IsPermissionError(err) {
			return err
		}
		slots.SetErr(nil)
		slots.SetVal(allSlotsOn(s.addr))
		return nil
	}
}

func allSlotsOn(addr string) []redis.ClusterSlot {
	return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: addr}}}}
}
