package testenv

import (
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Test processes share the ports from 10000 to 31999, which lie below the ephemeral range.
// A process reserves a block of 2,000 by listening on its first port, and waits if all are
// taken. It hands out only the lower half, because weir dev serves gRPC 1,000 ports higher.
var (
	block = sync.OnceValues(func() (first net.Listener, err error) {
		for start := time.Now(); time.Since(start) < 5*time.Minute; time.Sleep(100 * time.Millisecond) {
			for port := 10_000; port < 32_000; port += 2000 {
				if first, err = listen(port); err == nil {
					return first, nil
				}
			}
		}
		return nil, err
	})
	handedOut atomic.Int64
)

// Port returns a port on loopback that stays free until the test uses it, as do the nine after it.
func Port(tb testing.TB) int {
	tb.Helper()
	port, err := freePort()
	if err != nil {
		tb.Fatalf("testenv: %v", err)
	}
	return port
}

// Address returns a Port with its host.
func Address(tb testing.TB) string {
	tb.Helper()
	return loopback(Port(tb))
}

func freePort() (int, error) {
	first, err := block()
	if err != nil {
		return 0, err
	}
	_, text, _ := net.SplitHostPort(first.Addr().String())
	held, err := strconv.Atoi(text)
	if err != nil {
		return 0, err
	}
	for {
		port := held + 10*int(1+handedOut.Add(1)%99)
		if l, err := listen(port); err == nil {
			return port, l.Close()
		}
	}
}

func listen(port int) (net.Listener, error) {
	return net.Listen("tcp", loopback(port)) //nolint:noctx // it does not wait
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
