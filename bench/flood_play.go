package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/usage"
)

// billTime is how long usage may take to reach the export. Only a bill that must be exact is awaited for long.
func (f flood) billTime() time.Duration {
	if f.connections > exactConnections {
		return 10 * time.Second
	}
	return time.Minute
}

// floodTraffic is what the callers and the app saw.
type floodTraffic struct {
	// sent counts the flooder's answered requests, and checks those of all callers.
	sent, checks int
	// The app counts what passed of the flood, the guesses, and the billable requests of all customers.
	passed, guesses, billable int
	honest                    chaos.Verdict
	took                      time.Duration
}

func (t floodTraffic) refused() int { return t.honest.Checks - t.honest.Allowed }

// floodResult adds what the servers saw.
type floodResult struct {
	floodTraffic
	scripts           float64
	unbilled, peakMiB int
	memoryLimitedBy   string
}

func (f flood) play(ctx context.Context, group *harness.Group, o *floodOptions) (r floodResult, err error) {
	w, err := startWorldAt(ctx, group, o.weir, layout{joined: true, coordinator: true, policies: f.limit.policies()}, f.topology)
	if err != nil {
		return r, err
	}
	if f.smallNode {
		limit := newMemoryLimit(w.servers[0])
		defer limit.remove()
		r.memoryLimitedBy, err = limit.restartNode(ctx)
		if err != nil {
			return r, err
		}
	}
	if f.redisDead {
		w.stores[0].Kill()
	}
	before, err := w.scripts(ctx)
	if err != nil {
		return r, err
	}
	called := w.servers[:f.topology.nodes]
	if f.allRegions {
		called = w.servers
	}
	r.floodTraffic, err = f.send(ctx, group, called, o.duration)
	if err != nil {
		return r, err
	}
	after, err := w.scripts(ctx)
	if err != nil {
		return r, err
	}
	r.scripts = after - before
	r.peakMiB, err = peakMiB(w.servers)
	if err != nil {
		return r, err
	}
	if f.redisDead {
		if err := w.stores[0].Start(); err != nil {
			return r, err
		}
	}
	billed, err := w.awaitBill(ctx, r.billable, f.billTime())
	r.unbilled = r.billable - billed
	return r, err
}

// send starts the gateway and its app, and plays the flooder, 40 honest customers and a password guesser.
func (f flood) send(ctx context.Context, group *harness.Group, nodes []*harness.Server, duration time.Duration) (floodTraffic, error) {
	app := startCountingApp()
	defer app.Close()
	addr, err := f.gateway.start(ctx, group, nodes, app)
	if err != nil {
		return floodTraffic{}, err
	}
	items := func(agent, apiKey string) string {
		return "GET /items HTTP/1.1\r\nHost: app\r\nUser-Agent: " + agent + "\r\nX-Api-Key: " + apiKey + "\r\n\r\n"
	}
	flooder := senders{connections: f.connections, from: oneAddress(2), appStatus: http.StatusOK, request: func(connection, n int) string {
		if f.inventedKeys {
			return items("flooder", fmt.Sprint("invented-", connection, "-", n))
		}
		return items("flooder", "flooder")
	}}
	honest := senders{
		connections: 40, gap: time.Second, appStatus: http.StatusOK,
		from:    func(customer int) net.IP { return net.IPv4(127, 0, 1, byte(1+customer)) },
		request: func(customer, _ int) string { return items("honest", fmt.Sprint("customer-", customer)) },
	}
	guesser := senders{connections: 20, gap: time.Second, from: oneAddress(3), appStatus: http.StatusOK, request: func(_, _ int) string {
		return "POST /login HTTP/1.1\r\nHost: app\r\nUser-Agent: guesser\r\nContent-Length: 0\r\n\r\n"
	}}
	verdicts, took, err := sendTogether(ctx, addr, duration, honest, guesser, flooder)
	if err != nil {
		return floodTraffic{}, err
	}
	t := floodTraffic{honest: verdicts[0], sent: verdicts[2].Checks - verdicts[2].Failed, passed: app.reachedBy("flooder"), guesses: app.reachedBy("guesser"), took: took}
	t.billable = t.passed + app.reachedBy("honest")
	for _, v := range verdicts {
		t.checks += v.Checks - v.Failed
	}
	if t.honest.Checks == 0 {
		return t, errors.New("the machine was too busy to send an honest request; use a longer -duration")
	}
	return t, nil
}

// awaitBill returns the exported usage of all customers, once it is as expected or billTime has passed.
func (w *world) awaitBill(ctx context.Context, expected int, billTime time.Duration) (int, error) {
	for began := time.Now(); ; pause(ctx, 500*time.Millisecond) {
		text, err := harness.Output(w.control.Command(ctx, "usage", "export", "bill", "--format", "json"))
		if err != nil {
			return 0, err
		}
		var rows []usage.Summary
		if err := json.Unmarshal([]byte(text), &rows); err != nil {
			return 0, err
		}
		billed := 0
		for _, row := range rows {
			billed += int(row.Used)
		}
		if billed == expected || time.Since(began) > billTime {
			return billed, nil
		}
	}
}
