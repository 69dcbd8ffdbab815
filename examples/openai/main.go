// Openai is a reverse proxy for an OpenAI-compatible API that gives each customer a budget
// in tokens or money. It reserves what a request may use, and settles with the usage that
// the answer reports. See docs/guides/language-model-budgets.md.
//
// It does not verify API keys. Run it behind something that does, or anyone can spend yours.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/middleware"
)

func main() {
	if err := run(); err != nil {
		slog.Error("stopped", "error", err)
		os.Exit(1) //nolint:forbidigo // main ends its process
	}
}

func run() error {
	node, err := middleware.DialNodes(middleware.DialConfig{
		URLs:  strings.Split(os.Getenv("WEIR"), ","),
		Token: os.Getenv("WEIR_TOKEN"),
	})
	if err != nil {
		return fmt.Errorf("WEIR: %w", err)
	}
	upstream, err := url.Parse(os.Getenv("UPSTREAM"))
	if err != nil || upstream.Host == "" {
		return errors.New("UPSTREAM must be a URL, for example https://api.openai.com")
	}
	f := &forwarder{upstream: upstream, key: os.Getenv("UPSTREAM_KEY")}
	if file := os.Getenv("PRICES"); file != "" {
		f.prices, err = readPrices(file)
		if err != nil {
			return fmt.Errorf("PRICES: %w", err)
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", cmp.Or(os.Getenv("LISTEN"), ":8000"))
	if err != nil {
		return fmt.Errorf("LISTEN: %w", err)
	}
	return serve(ctx, listener, node, f)
}

// grace leaves time to settle within the 10 s after which Docker kills a container.
const grace = 3 * time.Second

var errStopped = errors.New("the proxy was stopped")

// serve runs until ctx ends. It then interrupts the answers that outlast the grace period, and settles them.
func serve(ctx context.Context, listener net.Listener, node middleware.Node, f *forwarder) error {
	requests, interrupt := context.WithCancelCause(context.WithoutCancel(ctx))
	defer interrupt(nil)
	server := http.Server{
		Handler: budget(node, f), ReadHeaderTimeout: 10 * time.Second,
		BaseContext: func(net.Listener) context.Context { return requests },
		ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew {
				f.running.Add(1)
			}
			if state == http.StateClosed {
				f.running.Done()
			}
		},
	}
	context.AfterFunc(ctx, func() {
		draining, cancel := context.WithTimeout(requests, grace)
		defer cancel()
		_ = server.Shutdown(draining)
		interrupt(errStopped)
		_ = server.Close()
	})
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	f.running.Wait()
	return nil
}

const maxBody = 20 << 20

type callKey struct{}

func callOf(r *http.Request) call {
	c, _ := r.Context().Value(callKey{}).(call)
	return c
}

// budget serves the routes whose usage it can measure. All others get 404.
func budget(node middleware.Node, f *forwarder) http.Handler {
	limited := middleware.New(middleware.Config{
		Node:        node,
		KeyHeader:   "Authorization",
		Cost:        func(r *http.Request) middleware.Cost { return f.prices.cost(callOf(r).model, callOf(r).reserved) },
		Attributes:  func(r *http.Request) map[string]string { return map[string]string{"model": callOf(r).model} },
		Render:      deny,
		Closed:      func(map[string]string) bool { return true },
		Corrections: true,
	}).HTTP(f)

	held := reservations{accounts: map[string]*account{}}
	reserve := func(w http.ResponseWriter, r *http.Request, c call) {
		c.reservation = held.begin(strings.Join(headers.Credentials(r.Header.Get("Authorization")), " "))
		limited.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callKey{}, c)))
		if !c.reservation.admitted { // otherwise its settlement ends it
			c.reservation.end()
		}
	}

	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/models", func(w http.ResponseWriter, r *http.Request) { reserve(w, r, call{}) })
	for path, e := range endpoints {
		mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
			if err != nil {
				refuse(w, r, headers.Problem{Status: http.StatusRequestEntityTooLarge, Code: "INVALID_REQUEST", Detail: err.Error()})
				return
			}
			c, err := e.read(body)
			if err := cmp.Or(err, f.prices.check(c)); err != nil {
				refuse(w, r, headers.Invalid(err.Error()))
				return
			}
			reserve(w, r, c)
		})
	}
	return mux
}
