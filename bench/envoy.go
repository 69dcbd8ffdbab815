package main

import (
	_ "embed"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
)

//go:embed envoy.yaml
var envoyConfig string

// envoyRates are the offered loads, in requests per second. They must stay below what one slow core serves.
var envoyRates = [...]int{500, 1000}

// envoyRoute is one limiter behind Envoy, and its measurements.
type envoyRoute struct {
	name, path string
	limited    bool

	offered   [len(envoyRates)][]chaos.Answer
	saturated []chaos.Answer
	busy      time.Duration
}

// throughEnvoy compares Envoy's throughput and latency without a limiter, and with each of two.
func throughEnvoy(t *lab.Trial, f *lab.Flags) {
	ratelimit := f.String("ratelimit", "", "gRPC address of envoyproxy/ratelimit")
	weir := f.String("node", "", "gRPC address of a node")
	f.Parse("ratelimit", "node")
	e, err := t.Group().Envoy(t.Ctx, "envoy", envoyConfig, map[string]string{"ratelimit:8081": *ratelimit, "weir:9081": *weir})
	t.Must(err)
	idle := make(chan *wire, callers)
	for _, w := range openWires(t.Ctx, t, e.Addr, callers, oneAddress(1)) {
		idle <- w
	}
	// get fails if the limiter did not count a request, since failing open is cheap.
	get := func(r *envoyRoute) func(int) error {
		return func(int) error {
			w := <-idle
			status, header, err := w.exchange(t.Ctx, "GET "+r.path+" HTTP/1.1\r\nHost: app\r\nCustomer: "+key()+"\r\n\r\n", io.Discard)
			idle <- w
			if counted := header.Get("X-Ratelimit-Remaining") != ""; err == nil && (status != http.StatusOK || counted != r.limited) {
				return fmt.Errorf("%s: status %d with the headers %v", r.path, status, header)
			}
			return err
		}
	}
	none := &envoyRoute{name: "none", path: "/none"}
	routes := []*envoyRoute{none, {name: "envoyproxy/ratelimit", path: "/ratelimit", limited: true}, {name: "Weir", path: "/weir", limited: true}}
	for _, r := range routes {
		keepBusy(t, roundTime, get(r)) // warms up
	}
	for _, r := range slices.Repeat(routes, rounds) {
		for i, rate := range envoyRates {
			r.offered[i] = append(r.offered[i], offer(t, rate, get(r))...)
		}
		began := time.Now()
		r.saturated = append(r.saturated, keepBusy(t, roundTime, get(r))...)
		r.busy += time.Since(began)
	}
	added := func(with, without []chaos.Answer) float64 { return count(with).Took(99) - count(without).Took(99) }
	at := func(rate int) string { return fmt.Sprintf("added p99 at %d a second (ms)|%%.2f", rate) }
	row := t.Table("limiter", "requests per second|%.0f", "added p99 at that rate (ms)|%.2f", at(envoyRates[0]), at(envoyRates[1]))
	for _, r := range routes {
		row(r.name, float64(len(r.saturated))/r.busy.Seconds(), added(r.saturated, none.saturated), added(r.offered[0], none.offered[0]), added(r.offered[1], none.offered[1]))
	}
}
