// Service is an HTTP service behind Weir's middleware. See docs/guides/go-services.md.
package main

import (
	"cmp"
	"context"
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

	byAddress := middleware.New(middleware.Config{Node: node, Stage: middleware.StageAddress})
	byPlan := middleware.New(middleware.Config{
		Node:        node,
		Identify:    identify,
		KeyHeader:   "X-Api-Key",
		Cost:        estimate,
		Corrections: true,
	})
	return byAddress.HTTP(authenticate(byPlan.HTTP(mux)))
}

type customerKey struct{}

// authenticate stands for the service's own authentication. It knows one session.
func authenticate(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Header.Get("Authorization") {
		case "":
			next.ServeHTTP(w, r)
		case "Bearer demo":
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), customerKey{}, "acme")))
		default:
			http.Error(w, "unknown session", http.StatusUnauthorized)
		}
	})
}

func identify(ctx context.Context) map[string]string {
	if customer, ok := ctx.Value(customerKey{}).(string); ok {
		return map[string]string{"customer": customer}
	}
	return nil
}

func estimate(r *http.Request) middleware.Cost {
	if r.URL.Path == "/exports" {
		return middleware.Cost{Units: map[string]int64{"rows": 1000}}
	}
	return middleware.Cost{}
}

func export(w http.ResponseWriter, r *http.Request) {
	ctx := r.Context()
	var sent int64
	defer func() {
		used := middleware.Cost{Units: map[string]int64{"rows": sent}}
		if err := middleware.Settle(ctx, used); err != nil {
			slog.Warn("the true cost is not charged yet", "error", err)
		}
	}()

	for _, row := range []string{"apple", "pear", "plum"} {
		fmt.Fprintln(w, row)
		if http.NewResponseController(w).Flush() != nil || ctx.Err() != nil {
			return // the reader hung up
		}
		sent++
	}
}
