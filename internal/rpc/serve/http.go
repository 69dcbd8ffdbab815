// Package serve runs the HTTP and gRPC listeners, and bounds the time and memory that requests take.
//
// A message can have 16 MiB, so large requests share a budget of bytes in flight. The start of each message is free,
// so that they cannot crowd out checks. The number of connections is not bounded. grpc-go reads a whole message before
// any hook runs, so this package reads messages itself, with a method of the transport stream that is not public API.
// The tests of the gRPC port fail if an upgrade changes it.
package serve

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/logs"
	"github.com/weirhq/weir/internal/base/stack"
	"github.com/weirhq/weir/internal/rpc/wire"
)

// finishTimeout is how long calls under way may take when the server stops. None needs half of it.
const finishTimeout = 2 * time.Second

// HTTP answers HTTP/1.1 and HTTP/2 on a listener until ctx ends, and then finishes the requests in flight.
// The listener may be one of crypto/tls. A handler with streams needs Bounds.Handler.
func HTTP(ctx context.Context, l net.Listener, h http.Handler) error {
	return HTTPWithDrain(ctx, l, h, nil, nil)
}

// HTTPWithDrain is HTTP with a channel that is closed when the server is about to stop. Turnover's handlers then move their callers.
// logger may be nil.
func HTTPWithDrain(ctx context.Context, l net.Listener, h http.Handler, draining <-chan struct{}, logger *slog.Logger) error {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetHTTP2(true)
	protocols.SetUnencryptedHTTP2(true)
	base, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	server := &http.Server{
		Handler: withStack(recovering(h)), Protocols: &protocols, ErrorLog: slog.NewLogLogger(logs.To(logger).Handler(), slog.LevelInfo),
		ReadHeaderTimeout: headerTimeout, ReadTimeout: requestTimeout, WriteTimeout: responseTimeout, IdleTimeout: idleTimeout,
		HTTP2:       &http.HTTP2Config{MaxConcurrentStreams: 1000, SendPingTimeout: pingAfter, WriteByteTimeout: responseTimeout},
		BaseContext: func(net.Listener) context.Context { return base }, ConnContext: noteConnections(draining),
	}
	stopped := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		// Streams never end by themselves. Their nodes reconnect elsewhere.
		time.AfterFunc(finishTimeout/2, cancel)
		deadline, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishTimeout)
		defer cancel()
		// Connections that a client opened and never used count as busy.
		if server.Shutdown(deadline) != nil {
			_ = server.Close()
		}
		close(stopped)
	})
	if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		stop()
		return err
	}
	<-stopped
	return nil
}

// withStack prepares the goroutine that HTTP/2 starts for each RPC. Forward auth is left out, since its requests may wait in a Queue.
func withStack(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor > 1 && isRPC(r) {
			stack.Grow()
		}
		next.ServeHTTP(w, r)
	})
}

func isRPC(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/weir.") }

// recovering counts a handler's panic and answers with an error, where net/http would drop the connection.
func recovering(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			value := recover()
			if err, _ := value.(error); errors.Is(err, http.ErrAbortHandler) {
				panic(value) //nolint:forbidigo // the handler asks net/http to drop the connection
			}
			if background.Recovered(value) {
				wire.WriteError(w, r, background.ErrPanic)
			}
		}()
		next.ServeHTTP(w, r)
	})
}
