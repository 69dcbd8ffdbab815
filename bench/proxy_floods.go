package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/weirhq/weir/chaos"
)

func (r *loadRun) floodTime() time.Duration { return r.lasting(cmp.Or(r.longFlood, 5*time.Second)) }

// keyFlood has 10,000 requests in flight beside the honest customers. If it invents keys, its limit is that of its address.
type keyFlood struct{ http2, invented bool }

func (f keyFlood) play(r *loadRun) {
	path := "/limited"
	key := func(_, _ int) string { return r.key("flooder", 0) }
	if f.invented {
		path = "/public"
		key = func(sender, n int) string { return r.key(fmt.Sprint("invented-", sender), n) }
	}

	if f.http2 {
		r.Together(func() { r.load = floodHTTP2(r, path, key) }, func() {
			results, _ := sendTogether(r.Trial, r.proxy.Addr, r.floodTime(), r.honest(path))
			r.customers = results[0]
		})
	} else {
		r.flood(r.honest(path), senders{connections: r.size(10_000), request: func(sender, n int) string { return siteRequest(path, "load", key(sender, n)) }})
	}

	passed := r.app.reachedByLoad()
	r.bound(passed == min(siteLimit, r.load.Checks), "%d requests passed a limit of %d", passed, siteLimit)
}

// flood sends from one address as fast as it is answered, beside the honest customers.
func (r *loadRun) flood(honest, flooder senders) {
	flooder.from = r.fromOneAddress
	flooder.appStatus = http.StatusOK
	results, _ := sendTogether(r.Trial, r.proxy.Addr, r.floodTime(), flooder, honest)
	r.load = results[0]
	r.customers = results[1]
}

// floodHTTP2 sends on connections of 250 streams.
func floodHTTP2(r *loadRun, path string, key func(sender, n int) string) senderResult {
	const streams = 250
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: r.from(0)}}

	transports := make([]*http.Transport, r.size(40))
	for i := range transports {
		transports[i] = &http.Transport{Protocols: &protocols, DialContext: dialer.DialContext, MaxConnsPerHost: 1, ResponseHeaderTimeout: wirePatience}
		defer transports[i].CloseIdleConnections()
	}

	answers := r.Repeat(len(transports)*streams, 0, r.floodTime(), func(sender, n int) (bool, error) {
		request, err := http.NewRequestWithContext(r.Ctx, http.MethodGet, "http://"+r.proxy.Addr+path, http.NoBody)
		r.Must(err)
		request.Header = http.Header{"User-Agent": {"load"}, "X-Api-Key": {key(sender, n)}}

		response, err := transports[sender/streams].RoundTrip(request)
		if err != nil {
			return false, err
		}
		defer response.Body.Close()
		_, err = io.Copy(io.Discard, response.Body)
		return response.StatusCode == http.StatusOK, err
	})
	return resultOf(answers...)
}

// floodHeaderLines sends 10,000 empty headers in 50 KB. The honest customers have one header of 60 KB.
func floodHeaderLines(r *loadRun) {
	var lines strings.Builder
	const letters = "abcdefghijklmnopqrstuvwxyz"
	for i := range 10_000 {
		lines.Write([]byte{letters[i/26/26], letters[i/26%26], letters[i%26], ':', '\n'})
	}
	request := siteRequest("/limited", "load", r.key("flooder", 0), lines.String())

	r.flood(r.honest("/limited", "Large: "+strings.Repeat("x", 60_000)+"\r\n"), senders{connections: r.size(300), request: func(_, _ int) string { return request }})

	others := r.load.Checks - r.load.withStatus(http.StatusRequestHeaderFieldsTooLarge)
	r.bound(others == 0, "%d requests did not get 431", others)
	r.bound(r.busy || r.load.Took(50) < 250, "a refusal took %.0f ms at p50", r.load.Took(50))
	r.boundModestMemory()
}

// boundModestMemory is for loads that give the proxy no reason to grow, even without a limit.
func (r *loadRun) boundModestMemory() {
	peak := peakMiBOf(r.Trial, r.proxy.Process)
	r.bound(peak <= smallMiB, "the proxy grew to %d MiB", peak)
}

// stallNode sends 20 requests of a key whose limit is spent, while the node is paused.
func stallNode(r *loadRun) {
	request := siteRequest("/limited", "spender", r.key("spender", 0))
	spender := r.newWire()
	for range siteLimit {
		status, _, err := spender.exchange(r.Ctx, request, io.Discard)
		r.Expect(status == http.StatusOK, "a request within the limit got %d, %v", status, err)
	}

	const stall = 800 * time.Millisecond
	late := senders{connections: 20, from: r.fromOneAddress, gap: stall / 2, appStatus: http.StatusOK, request: func(_, _ int) string {
		return siteRequest("/limited", "load", r.key("spender", 0))
	}}
	wires := openWires(r.Ctx, r.Trial, r.proxy.Addr, late.connections, late.from)

	r.Nodes[0].Pause()
	time.AfterFunc(stall, r.Nodes[0].Resume)
	r.load = resultOf(late.send(r.Ctx, r.Trial, wires, late.gap)...)

	denied := r.load.withStatus(http.StatusTooManyRequests)
	r.bound(denied == r.load.Checks, "only %d of %d requests beyond the limit were denied", denied, r.load.Checks)
}

// fillWithIdleConnections opens a tenth more than the proxy has descriptors. Half of them make a request. The silent
// ones come last, since the proxy closes those after 10 s anyway.
// The honest customers then connect from the same address, and the proxy needs connections to the app.
func fillWithIdleConnections(r *loadRun) {
	ctx, hangUp := context.WithCancel(r.Ctx)
	defer hangUp()

	var answers []chaos.Answer
	connections := r.size(r.descriptors) * 11 / 10
	for i := range connections {
		w := r.newWire()
		r.Must(w.open(ctx))
		if i < connections/2 {
			answers = append(answers, w.answer(ctx, siteRequest("/items", "load", r.key("idler", 0)), time.Now()))
			r.Expect(answers[len(answers)-1].Err == nil, "connection %d was not served: %v", i, answers[len(answers)-1].Err)
		}
	}
	r.load = resultOf(answers)
	r.boundAllServed()

	customers := r.honest("/items")
	customers.from = r.fromOneAddress
	results, _ := sendTogether(r.Trial, r.proxy.Addr, time.Second, customers)
	r.customers = results[0]

	slowest := max(r.load.Took(100), r.customers.Took(100))
	r.bound(r.busy || slowest < 1000, "a new caller waited %.0f ms", slowest)
	r.bound(r.proxyMetric("weir_proxy_closed_connections_total") > 0, "no connection was closed to make room")
}
