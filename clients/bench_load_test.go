//go:build interop

package clients_test

import (
	"bufio"
	"crypto/rand"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
)

// connection is a caller's keep-alive connection. An http.Client would take more CPU from the app.
type connection struct {
	net.Conn
	reader *bufio.Reader
}

func dialApp(tb testing.TB, app string, from net.Addr) (connection, error) {
	tb.Helper()
	dialer := net.Dialer{LocalAddr: from}
	conn, err := dialer.DialContext(tb.Context(), "tcp", app)
	if err != nil {
		return connection{}, err
	}
	tb.Cleanup(func() { _ = conn.Close() })
	return connection{conn, bufio.NewReader(conn)}, nil
}

// openConnections returns connections from a number of loopback addresses in turn.
// Each has had a response, because a busy server accepts slowly, which would soften a flood.
func openConnections(tb testing.TB, app string, count, addresses int) []connection {
	tb.Helper()
	connections := make([]connection, count)
	var opening errgroup.Group
	opening.SetLimit(32)
	for i := range connections {
		opening.Go(func() error {
			n := i % addresses
			c, err := dialApp(tb, app, &net.TCPAddr{IP: net.IPv4(127, 1, byte(n/250), byte(1+n%250))})
			if err != nil {
				return err
			}
			connections[i] = c
			return connections[i].get("/wide", rand.Text()).err
		})
	}
	require.NoError(tb, opening.Wait())
	return connections
}

// unusedConnections returns connections that have caused no check yet. They bind no address: once
// 14,000 bound ports are in TIME_WAIT, Linux takes milliseconds to find each further one.
func unusedConnections(tb testing.TB, app string, count int) []connection {
	tb.Helper()
	connections := make([]connection, count)
	for i := range connections {
		var err error
		connections[i], err = dialApp(tb, app, nil)
		require.NoError(tb, err)
	}
	return connections
}

type reply struct {
	// served says that the request reached the handler, and decided that a node answered its check.
	served, decided bool
	status          int
	took            time.Duration
	err             error
}

func (c connection) get(path, key string) reply {
	began := time.Now()
	_ = c.SetDeadline(began.Add(time.Minute))
	if _, err := io.WriteString(c, "GET "+path+" HTTP/1.1\r\nHost: app\r\nX-Api-Key: "+key+"\r\n\r\n"); err != nil {
		return reply{err: err}
	}
	res, err := http.ReadResponse(c.reader, nil)
	if err != nil {
		return reply{err: err}
	}
	err = res.Body.Close() // reads the body
	return reply{
		served: res.StatusCode == http.StatusOK, decided: res.Header.Get("RateLimit") != "",
		status: res.StatusCode, took: time.Since(began), err: err,
	}
}

// load is what each connection sends: one request, and further ones until its duration is over.
type load struct {
	path string
	// key is the API key. Without it, each connection has its own.
	key      string
	duration time.Duration
	// interval is the least time between the starts of a connection's requests.
	interval time.Duration
}

// play waits for every response, so that all requests that reach the handler are counted.
func (l load) play(tb testing.TB, connections []connection) tally {
	tb.Helper()
	replies := make([][]reply, len(connections))
	began := time.Now()
	var all sync.WaitGroup
	for i, c := range connections {
		all.Go(func() {
			key := l.key
			if key == "" {
				key = rand.Text()
			}
			for due := l.interval * time.Duration(i) / time.Duration(len(connections)); due <= l.duration; due = max(due+l.interval, time.Since(began)) {
				time.Sleep(due - time.Since(began))
				r := c.get(l.path, key)
				if r.err != nil {
					tb.Error(r.err)
					return
				}
				replies[i] = append(replies[i], r)
			}
		})
	}
	all.Wait()
	return tallyOf(slices.Concat(replies...), time.Since(began))
}

type tally struct {
	served, refused, decided int
	latencies                []time.Duration // sorted
	elapsed                  time.Duration
}

func tallyOf(replies []reply, elapsed time.Duration) tally {
	t := tally{elapsed: elapsed}
	for _, r := range replies {
		if r.served {
			t.served++
		}
		if r.decided {
			t.decided++
		}
		t.latencies = append(t.latencies, r.took)
	}
	t.refused = len(replies) - t.served
	slices.Sort(t.latencies)
	return t
}

func (t tally) perSecond(count int) int { return int(float64(count) / t.elapsed.Seconds()) }

func (t tally) percentile(p int) time.Duration {
	if len(t.latencies) == 0 {
		return 0
	}
	return t.latencies[(len(t.latencies)-1)*p/100]
}
