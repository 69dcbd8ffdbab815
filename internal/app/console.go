package app

import (
	"context"
	"net/http"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/weirhq/weir/coordinator"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/console"
	"github.com/weirhq/weir/internal/rpc/serve"
)

// serveConsole routes the console and the hot spots, and starts polling the nodes.
func serveConsole(ctx context.Context, group *errgroup.Group, mux *http.ServeMux, config console.Config) error {
	pages, err := console.New(config)
	if err != nil {
		return err
	}
	mux.Handle(console.Path, pages.Handler())
	mux.Handle("GET /{$}", http.RedirectHandler(console.Path, http.StatusFound))
	mux.Handle(weirv1connect.NewHotSpotServiceHandler(config.Fleet, serve.Options()))
	group.Go(func() error { pages.Run(ctx); return nil })
	return nil
}

// observedShares keeps the state that each rebalance reads, so that the console needs no query for it.
type observedShares struct {
	coordinator.Store
	state atomic.Pointer[coordinator.State]
}

func (o *observedShares) Update(ctx context.Context, change func(coordinator.State) (coordinator.Changes, error)) error {
	return o.Store.Update(ctx, func(s coordinator.State) (coordinator.Changes, error) {
		o.state.Store(&s)
		return change(s)
	})
}

func (o *observedShares) last() coordinator.State {
	if s := o.state.Load(); s != nil {
		return *s
	}
	return coordinator.State{}
}
