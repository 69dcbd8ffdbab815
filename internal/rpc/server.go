package rpc

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"connectrpc.com/connect"
)

// compressFrom is the size of an answer from which compressing it is worth the time: no batch of checks has it.
const compressFrom = 64 << 10

// Options that all handlers are served with.
func Options(more ...connect.HandlerOption) connect.HandlerOption {
	return connect.WithHandlerOptions(
		connect.WithInterceptors(edge{}),
		connect.WithHandlerOptions(more...),
		connect.WithCompressMinBytes(compressFrom),
		connect.WithReadMaxBytes(16<<20),
		connect.WithCodec(exact("json")), connect.WithCodec(exact("json; charset=utf-8")),
	)
}

// drain is how long calls under way may take when the server stops. None needs half of it.
const drain = 2 * time.Second

// Serve answers HTTP/1.1 and HTTP/2 on a listener until ctx ends, and then finishes what is under way.
func Serve(ctx context.Context, l net.Listener, h http.Handler) error {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	base, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	server := &http.Server{
		Handler: h, Protocols: &protocols, ReadHeaderTimeout: 10 * time.Second,
		HTTP2:       &http.HTTP2Config{MaxConcurrentStreams: 1000},
		BaseContext: func(net.Listener) context.Context { return base },
	}
	stopped := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		// Streams end by themselves never: their nodes reconnect elsewhere.
		time.AfterFunc(drain/2, cancel)
		deadline, cancel := context.WithTimeout(context.WithoutCancel(ctx), drain)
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
