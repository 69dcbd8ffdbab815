package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/weirhq/weir/internal/rpc/serve"
)

// profiler serves Go's profiles and execution traces. It is in package main because
// importing net/http/pprof adds routes to the default mux of any program.
type profiler struct{ address string }

func (p *profiler) register(f *pflag.FlagSet) {
	f.StringVar(&p.address, "pprof-listen", "", "address to serve Go's profiles and execution traces on, without TLS or tokens; :PORT listens on 127.0.0.1 (default: off)")
}

// during serves until run returns, so that a slow start or stop can be profiled too.
func (p *profiler) during(ctx context.Context, run func(context.Context) error) error {
	if p.address == "" {
		return run(ctx)
	}
	host, port, err := net.SplitHostPort(p.address)
	if err != nil || port == "" {
		return exitError{misuse, fmt.Errorf("--pprof-listen: %q has no port; write :PORT or HOST:PORT", p.address)}
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(cmp.Or(host, "127.0.0.1"), port))
	if err != nil {
		return fmt.Errorf("--pprof-listen: %w", err)
	}
	slog.Info("serving profiles without authentication", "address", l.Addr().String())

	// pprof.Cmdline is left out, since flags can hold secrets.
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)

	group, ctx := errgroup.WithContext(ctx)
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	group.Go(func() error { return serve.HTTP(serving, l, mux) })
	group.Go(func() error { defer stop(); return run(ctx) })
	return group.Wait()
}
