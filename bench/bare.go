package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/lua"
	"github.com/weirhq/weir/quota"
)

// serveBare answers every check after the script of one plain bucket, with the least that a limiter on Redis has to do.
func serveBare(ctx context.Context, listen, redisAddr string) error {
	store := lua.New(lua.Options{Addrs: []string{redisAddr}, Deadline: time.Second}, nil)
	defer store.Close()
	server := &http.Server{Addr: listen, ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key, err := io.ReadAll(r.Body)
		if err == nil {
			_, err = store.Take(r.Context(), []quota.Entry{{Key: string(key), Capacity: 60, Refill: 1, Cost: 1}})
		}
		w.Header().Set("Content-Type", "application/proto")
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	return server.ListenAndServe()
}

// measureBare sends the load of a row to bare handlers, one in place of each node.
func measureBare(ctx context.Context, row usageRow) (costs passCosts, err error) {
	err = harness.WithGroup(ctx, func(group *harness.Group) error {
		w, client := &world{regions: make([][]weirv1connect.LimiterServiceClient, row.regions)}, loadClient()
		for i := range w.regions {
			store, err := group.Redis(ctx, harness.RedisOptions{Name: regionName(i) + "-redis"})
			if err != nil {
				return err
			}
			for n := range 2 {
				port, err := harness.Port()
				if err != nil {
					return err
				}
				addr := harness.Host{}.Address(port)
				if _, err := group.Start(harness.Program{Name: fmt.Sprint(regionName(i), "-", n), Args: []string{os.Args[0], "bare", addr, store.Addr}}); err != nil {
					return err
				}
				w.regions[i] = append(w.regions[i], weirv1connect.NewLimiterServiceClient(client, "http://"+addr))
			}
		}
		time.Sleep(time.Second) // until they listen
		v := chaos.Count(w.send(ctx, row.load("rate"), inTurn()))
		costs[0].p99, costs[1].p99 = v.Took(99), v.Took(99) // it keeps no records
		return v.Err
	})
	return costs, err
}
