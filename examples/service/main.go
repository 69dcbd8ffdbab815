// Service is an HTTP service behind Weir's middleware. See docs/guides/go-services.md.
package main

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"time"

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
	server := http.Server{Addr: cmp.Or(os.Getenv("LISTEN"), "localhost:8000"), Handler: service(node), ReadHeaderTimeout: 10 * time.Second}
	return server.ListenAndServe()
}

func service(node middleware.Node) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /items", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "[]") })
	mux.HandleFunc("POST /exports", export)

	limiter := middleware.New(middleware.Config{
		Node:        node,
		KeyHeader:   "X-Api-Key",
		Cost:        estimate,
		Corrections: true,
	})
	return limiter.HTTP(mux)
}

func estimate(r *http.Request) middleware.Cost {
	if r.URL.Path == "/exports" {
		return middleware.Cost{Units: map[string]int64{"rows": 1000}}
	}
	return middleware.Cost{}
}

func export(w http.ResponseWriter, r *http.Request) {
	rows := []string{"apple", "pear", "plum"}
	fmt.Fprintln(w, strings.Join(rows, "\n"))

	used := middleware.Cost{Units: map[string]int64{"rows": int64(len(rows))}}
	if err := middleware.Settle(r.Context(), used); err != nil {
		slog.Warn("the estimate stays charged", "error", err)
	}
}
