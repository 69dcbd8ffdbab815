package main

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/chaos"
)

// senderPatience outlasts every gateway's timeout.
const senderPatience = 40 * time.Second

// senders are connections that each send one request after the other.
type senders struct {
	connections int
	// from returns the loopback address of a connection.
	from func(connection int) net.IP
	// request returns the text of a connection's nth request.
	request func(connection, n int) string
	// gap is the time between the requests of a connection. Without one, it sends as fast as it is answered.
	gap time.Duration
	// appStatus is the status with which the app answers these requests.
	appStatus int
}

func oneAddress(last byte) func(int) net.IP {
	return func(int) net.IP { return net.IPv4(127, 0, 0, last) }
}

// sendTogether opens all connections, and then lets them send for a while. It returns a verdict for each
// kind of sender, and the time until the last answer.
func sendTogether(ctx context.Context, addr string, duration time.Duration, kinds ...senders) ([]chaos.Verdict, time.Duration, error) {
	ctx, hangUp := context.WithCancel(ctx)
	defer hangUp()
	connections := make([][]*senderConn, len(kinds))
	for k, kind := range kinds {
		for i := range kind.connections {
			c := &senderConn{dialer: net.Dialer{LocalAddr: &net.TCPAddr{IP: kind.from(i)}, Timeout: senderPatience}, addr: addr}
			if err := c.open(ctx); err != nil {
				return nil, 0, err
			}
			connections[k] = append(connections[k], c)
			if i%100 == 0 {
				pause(ctx, 10*time.Millisecond) // keeps the listener's backlog from overflowing
			}
		}
	}
	answers := make([][][]chaos.Answer, len(kinds))
	began := time.Now()
	var sending sync.WaitGroup
	for k, kind := range kinds {
		answers[k] = make([][]chaos.Answer, kind.connections)
		for i, c := range connections[k] {
			sending.Go(func() { answers[k][i] = kind.send(ctx, i, c, began, duration) })
		}
	}
	sending.Wait()
	took := time.Since(began)
	var verdicts []chaos.Verdict
	for _, ofKind := range answers {
		verdicts = append(verdicts, chaos.Count(slices.Concat(ofKind...)))
	}
	return verdicts, took, ctx.Err()
}

// send plays one connection. The connections of a kind start evenly spread over one gap.
func (s senders) send(ctx context.Context, connection int, c *senderConn, began time.Time, duration time.Duration) (answers []chaos.Answer) {
	first := s.gap * time.Duration(connection) / time.Duration(s.connections)
	for due := first; max(due, time.Since(began)) < duration && ctx.Err() == nil; due += s.gap {
		time.Sleep(due - time.Since(began))
		sent := time.Now()
		status, err := c.roundTrip(ctx, s.request(connection, len(answers)))
		answers = append(answers, chaos.Answer{Sent: sent, Done: time.Now(), Allowed: status == s.appStatus, Err: err})
	}
	return answers
}

// senderConn is an HTTP/1.1 connection that reopens when the server has closed it.
// It costs much less CPU than an http.Client, which leaves the cores to the servers.
type senderConn struct {
	dialer net.Dialer
	addr   string
	wire   *wire // nil while closed
}

// open connects until ctx ends.
func (c *senderConn) open(ctx context.Context) error {
	conn, err := c.dialer.DialContext(ctx, "tcp", c.addr)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	c.wire = &wire{conn, bufio.NewReader(conn)}
	return nil
}

func (c *senderConn) roundTrip(ctx context.Context, request string) (status int, err error) {
	if c.wire == nil {
		if err := c.open(ctx); err != nil {
			return 0, err
		}
	}
	status, closing, err := c.wire.exchange(request)
	if closing || err != nil {
		_ = c.wire.Close()
		c.wire = nil
	}
	return status, err
}

func (w *wire) exchange(request string) (status int, closing bool, err error) {
	if err := w.SetDeadline(time.Now().Add(senderPatience)); err != nil {
		return 0, false, err
	}
	if _, err := io.WriteString(w, request); err != nil {
		return 0, false, err
	}
	res, err := http.ReadResponse(w.answers, nil)
	if err != nil {
		return 0, false, err
	}
	return res.StatusCode, res.Close, res.Body.Close() // closing reads the rest
}
