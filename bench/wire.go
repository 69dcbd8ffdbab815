package main

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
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
	// forget stops waiting for the context that would close conn.
	forget func() bool
}

func dialerFrom(address net.IP) net.Dialer {
	return net.Dialer{LocalAddr: &net.TCPAddr{IP: address}, Timeout: wirePatience, Control: choosePortLate}
}

func oneAddress(last byte) func(int) net.IP {
	return func(int) net.IP { return net.IPv4(127, 0, 0, last) }
}

// openWires connects from loopback addresses, until ctx ends.
func openWires(ctx context.Context, t *lab.Trial, addr string, count int, from func(connection int) net.IP) []*wire {
	wires := make([]*wire, count)
	for i := range wires {
		wires[i] = &wire{dialer: dialerFrom(from(i)), addr: addr}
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
		w.forget = context.AfterFunc(ctx, func() { _ = conn.Close() })
		w.conn = conn
		w.answers = bufio.NewReader(conn)
	}
	return err
}

func (w *wire) close() {
	if w.conn != nil {
		w.forget()
		_ = w.conn.Close()
		w.conn = nil
	}
}

// begin sends the text of a request, and reads the head of its answer.
func (w *wire) begin(ctx context.Context, request string) (*http.Response, error) {
	if w.conn == nil {
		if err := w.open(ctx); err != nil {
			return nil, err
		}
	}
	_ = w.conn.SetDeadline(time.Now().Add(wirePatience))
	_, _ = io.WriteString(w.conn, request) // after a failure of either, reading fails too
	return http.ReadResponse(w.answers, nil)
}

// exchange is begin, and copies the body of the answer.
func (w *wire) exchange(ctx context.Context, request string, body io.Writer) (status int, header http.Header, err error) {
	res, err := w.begin(ctx, request)
	if err == nil {
		defer res.Body.Close()
		status = res.StatusCode
		header = res.Header
		_, err = io.Copy(body, res.Body)
	}
	if err != nil || res.Close {
		w.close()
	}
	return status, header, err
}

// answer is exchange for a request that was due at some time, and that the app answers with 200.
func (w *wire) answer(ctx context.Context, request string, due time.Time) chaos.Answer {
	status, _, err := w.exchange(ctx, request, io.Discard)
	return answerOf(due, status, err)
}

func answerOf(sent time.Time, status int, err error) chaos.Answer {
	return chaos.Answer{Sent: sent, Done: time.Now(), Allowed: status == http.StatusOK, Err: err, Source: statusSource(status)}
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

// sendTogether opens all connections, and then lets them send for a while. It returns a result for each
// kind of sender, and the time until the last answer.
func sendTogether(t *lab.Trial, addr string, duration time.Duration, kinds ...senders) (results []senderResult, took time.Duration) {
	ctx, hangUp := context.WithCancel(t.Ctx)
	defer hangUp()
	var wires [][]*wire
	for _, kind := range kinds {
		wires = append(wires, openWires(ctx, t, addr, kind.connections, kind.from))
	}

	results = make([]senderResult, len(kinds))
	began := time.Now()
	t.Each(len(kinds), func(k int) { results[k].answers = kinds[k].send(ctx, t, wires[k], duration) })
	took = time.Since(began)

	for k := range results {
		results[k] = resultOf(results[k].answers...)
	}
	return results, took
}

// send returns the answers of each connection.
func (s senders) send(ctx context.Context, t *lab.Trial, wires []*wire, duration time.Duration) [][]chaos.Answer {
	statuses := make([][]int, len(wires))
	answers := t.Repeat(len(wires), s.gap, duration, func(i, n int) (bool, error) {
		status, _, err := wires[i].exchange(ctx, s.request(i, n), io.Discard)
		statuses[i] = append(statuses[i], status)
		return status == s.appStatus, err
	})

	for i := range answers {
		for n, status := range statuses[i] {
			answers[i][n].Source = statusSource(status)
		}
	}
	return answers
}

// statusSource stands in for the source of a decision, which a gateway does not pass on.
func statusSource(status int) string { return "HTTP " + strconv.Itoa(status) }

// senderResult is what one kind of sender was answered.
type senderResult struct {
	chaos.Verdict
	answers [][]chaos.Answer // by connection
}

func resultOf(connections ...[]chaos.Answer) senderResult {
	return senderResult{Verdict: chaos.Count(slices.Concat(connections...)), answers: connections}
}

func (r senderResult) withStatus(status int) (count int) {
	for _, a := range slices.Concat(r.answers...) {
		if a.Source == statusSource(status) {
			count++
		}
	}
	return count
}

// traceRefused takes each connection for a customer, and marks the requests that did not pass.
func (r senderResult) traceRefused(kind string) lab.Trace {
	return lab.Customers{Kind: kind, Answers: r.answers}.Trace(lab.Refused)
}

// traceLimit takes all connections for one customer. It marks the requests that passed beyond a
// limit, or the others if too few passed.
func traceLimit(customer string, limit int, connections [][]chaos.Answer) lab.Trace {
	answers := slices.Concat(connections...)
	slices.SortFunc(answers, func(a, b chaos.Answer) int { return a.Sent.Compare(b.Sent) })
	tooFew := chaos.Count(answers).Allowed < limit

	trace := lab.Trace{Customer: customer}
	passed := 0
	for _, a := range answers {
		offends := tooFew
		if a.Allowed {
			passed++
			offends = passed > limit
		}
		trace.Answers = append(trace.Answers, lab.TracedAnswer{Answer: a, Offends: offends})
	}
	return trace
}
