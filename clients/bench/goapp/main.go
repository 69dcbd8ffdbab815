// Command goapp is the Go app of the benchmark; see clients/bench_test.go.
package main

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"os"
	"time"

	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"

	"github.com/weirhq/weir/embedded/inprocess"
	"github.com/weirhq/weir/middleware"
)

func main() {
	var app http.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "[]") })
	if nodes := os.Getenv("BENCH_NODES"); nodes != "" {
		app = middleware.New(middleware.Config{Node: middleware.Dial(nodes)}).HTTP(app)
	}
	if config := os.Getenv("BENCH_INPROCESS"); config != "" {
		node, err := startNode(config)
		if err != nil {
			slog.Error("cannot start the node", "error", err)
			return
		}
		defer node.Close()
		app = middleware.New(middleware.Config{Node: node}).HTTP(app)
	}
	if address := os.Getenv("BENCH_REDIS"); address != "" {
		app = library(address, app)
	}
	server := &http.Server{Addr: "127.0.0.1:" + os.Getenv("PORT"), Handler: app, ReadHeaderTimeout: time.Minute}
	slog.Error("the server stopped", "error", server.ListenAndServe())
}

// startNode takes an inprocess.Config as JSON.
func startNode(text string) (*inprocess.Node, error) {
	var config inprocess.Config
	if err := json.Unmarshal([]byte(text), &config); err != nil {
		return nil, err
	}
	return inprocess.Start(context.Background(), config)
}

func library(address string, next http.Handler) http.Handler {
	limiter := redis_rate.NewLimiter(redis.NewClient(&redis.Options{Addr: address}))
	limits := map[string]redis_rate.Limit{
		"/wide":   redis_rate.PerMinute(1_000_000),
		"/narrow": {Rate: 30, Burst: 30, Period: 24 * time.Hour},
		"/login":  {Rate: 5, Burst: 5, Period: 24 * time.Hour},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		result, err := limiter.Allow(r.Context(), r.Header.Get("X-Api-Key"), limits[r.URL.Path])
		switch {
		case err != nil:
			w.WriteHeader(http.StatusInternalServerError)
		case result.Allowed == 0:
			w.WriteHeader(http.StatusTooManyRequests)
		default:
			next.ServeHTTP(w, r)
		}
	})
}
