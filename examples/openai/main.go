// Openai is a reverse proxy for an OpenAI-compatible API that gives each customer a budget
// in the unit "tokens". It reserves what a request may use, and settles with the usage that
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
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/middleware"
)

func main() {
	slog.Error("stopped", "error", run())
	os.Exit(1) //nolint:forbidigo // main ends its process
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
	handler := budget(node, upstream, os.Getenv("UPSTREAM_KEY"))
	server := http.Server{Addr: cmp.Or(os.Getenv("LISTEN"), ":8000"), Handler: handler, ReadHeaderTimeout: 10 * time.Second}
	return server.ListenAndServe()
}

const maxBody = 20 << 20

type callKey struct{}

func callOf(r *http.Request) call {
	c, _ := r.Context().Value(callKey{}).(call)
	return c
}

func tokens(n int64) middleware.Cost { return middleware.Cost{Units: map[string]int64{"tokens": n}} }

// budget serves the routes whose usage it can measure. All others get 404.
func budget(node middleware.Node, upstream *url.URL, key string) http.Handler {
	limited := middleware.New(middleware.Config{
		Node:        node,
		KeyHeader:   "Authorization",
		Cost:        func(r *http.Request) middleware.Cost { return tokens(callOf(r).reserved()) },
		Closed:      func(map[string]string) bool { return true },
		Corrections: true,
	}).HTTP(forwarder{upstream, key})

	mux := http.NewServeMux()
	mux.Handle("GET /v1/models", limited)
	for path, e := range endpoints {
		mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
			if err != nil {
				http.Error(w, err.Error(), http.StatusRequestEntityTooLarge)
				return
			}
			c, err := e.read(body)
			if err != nil {
				headers.Invalid(err.Error()).Write(w)
				return
			}
			limited.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callKey{}, c)))
		})
	}
	return mux
}
