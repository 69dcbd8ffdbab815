package main

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
)

// wirePatience outlasts every gateway's timeout.
const wirePatience = 40 * time.Second

// wire is an HTTP/1.1 connection that reopens when the server has closed it.
// It costs much less CPU than an http.Client, which leaves the cores to the servers.
type wire struct {
	dialer  net.Dialer
	addr    string
	conn    net.Conn // nil while closed
	answers *bufio.Reader
}

func oneAddress(last byte) func(int) net.IP {
	return func(int) net.IP { return net.IPv4(127, 0, 0, last) }
}

// openWires connects from loopback addresses, until ctx ends.
func openWires(ctx context.Context, t *lab.Trial, addr string, count int, from func(connection int) net.IP) []*wire {
	wires := make([]*wire, count)
	for i := range wires {
		wires[i] = &wire{dialer: net.Dialer{LocalAddr: &net.TCPAddr{IP: from(i)}, Timeout: wirePatience}, addr: addr}
		t.Must(wires[i].open(ctx))
		if i%100 == 0 {
			t.Sleep(10 * time.Millisecond) // keeps the listener's backlog from overflowing
		}
	}
	return wires
}

func (w *wire) open(ctx context.Context) error {
	conn, err := w.dialer.DialContext(ctx, "tcp", w.addr)
	if err == nil {
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		w.conn = conn
		w.answers = bufio.NewReader(conn)
	}
	return err
}

// exchange sends the text of a request, and copies the body of its answer.
func (w *wire) exchange(ctx context.Context, request string, body io.Writer) (status int, header http.Header, err error) {
	if w.conn == nil {
		if err := w.open(ctx); err != nil {
			return 0, nil, err
		}
	}
	_ = w.conn.SetDeadline(time.Now().Add(wirePatience))
	_, _ = io.WriteString(w.conn, request) // after a failure of either, reading fails too
	res, err := http.ReadResponse(w.answers, nil)
	if err == nil {
		defer res.Body.Close()
		status = res.StatusCode
		header = res.Header
		_, err = io.Copy(body, res.Body)
	}
	if err != nil || res.Close {
		_ = w.conn.Close()
		w.conn = nil
	}
	return status, header, err
}

// senders are connections that each send one request after the other.
type senders struct {
	connections int
	from        func(connection int) net.IP
	// request returns the text of a connection's nth request.
	request func(connection, n int) string
	// gap is the time between the requests of a connection. Without one, it sends as fast as it is answered.
	gap time.Duration
	// appStatus is the status with which the app answers these requests.
	appStatus int
}

// sendTogether opens all connections, and then lets them send for a while. It returns a verdict for each
// kind of sender, and the time until the last answer.
func sendTogether(t *lab.Trial, addr string, duration time.Duration, kinds ...senders) (verdicts []chaos.Verdict, took time.Duration) {
	ctx, hangUp := context.WithCancel(t.Ctx)
	defer hangUp()
	var wires [][]*wire
	for _, kind := range kinds {
		wires = append(wires, openWires(ctx, t, addr, kind.connections, kind.from))
	}
	answers := make([][]chaos.Answer, len(kinds))
	began := time.Now()
	t.Each(len(kinds), func(k int) {
		answers[k] = t.Repeat(kinds[k].connections, kinds[k].gap, duration, func(i, n int) (bool, error) {
			status, _, err := wires[k][i].exchange(ctx, kinds[k].request(i, n), io.Discard)
			return status == kinds[k].appStatus, err
		})
	})
	took = time.Since(began)
	for _, ofKind := range answers {
		verdicts = append(verdicts, chaos.Count(ofKind))
	}
	return verdicts, took
}
