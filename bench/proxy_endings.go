package main

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/weirhq/weir/chaos"
)

func (r *loadRun) boundAllServed() {
	r.BoundFor(r.load.traceRefused("connection"), r.load.Allowed == r.load.Checks, r.name, "only %d of %d requests were served", r.load.Allowed, r.load.Checks)
}

// sendCosts sends honest traffic of 2,000 requests a second, each with Weir-Cost.
func sendCosts(r *loadRun) {
	r.load = r.sendAtRate("/cost", r.size(2000), r.lasting(10*time.Second))

	r.boundAllServed()
	r.bound(r.busy || r.load.Took(99) < 1000, "requests took %.0f ms at p99", r.load.Took(99))
}

// floodFailures sends requests that no limit stops, and that the app fails.
func floodFailures(r *loadRun) {
	request := siteRequest("/fail", "load", r.key("flooder", 0))
	r.flood(r.honest("/items"), senders{connections: r.size(1000), request: func(_, _ int) string { return request }})

	admitted := r.load.Checks
	if r.capped { // the proxy may refuse requests, but must answer those that it passes on
		admitted = r.app.reachedByLoad()
	}
	others := admitted - r.load.withStatus(http.StatusInternalServerError)
	r.bound(others == 0, "%d requests did not get the app's answer", others)
}

// sendCostsWithoutNode sends 1,000 costs a second while the node is down for 15 s, while it starts, and afterwards.
func sendCostsWithoutNode(r *loadRun) {
	rate := r.size(1000)
	downTime := r.lasting(15 * time.Second)
	node := r.Nodes[0]

	node.Kill()
	before := cpuMicros(r.Trial, r.proxy.PID())
	down := r.sendAtRate("/cost", rate, downTime)
	cores := (cpuMicros(r.Trial, r.proxy.PID()) - before) / float64(downTime.Microseconds())

	r.Must(node.Start())
	answers := down.answers
	decided := r.Poll(billingTime, func() bool {
		undecided := r.undecided()
		answers = append(answers, r.sendAtRate("/cost", rate, time.Second).answers...)
		return r.undecided() == undecided
	})
	r.load = resultOf(answers...)
	afterwards := resultOf(answers[len(down.answers):]...)

	r.boundAllServed()
	r.boundModestMemory()
	r.bound(r.busy || cores <= 0.5, "the proxy took %.2f cores while the node was down", cores)
	r.bound(decided, "checks were still not decided %s after the node's start", billingTime)
	r.bound(r.busy || afterwards.Took(99) < 1000, "requests took %.0f ms at p99 after the node's start", afterwards.Took(99))
}

// endStreams has the app end 2,000 streams with slots at once. The node may be down at that moment.
func endStreams(r *loadRun, restart bool) {
	ctx, hangUp := context.WithCancel(r.Ctx)
	defer hangUp()

	answers := make([]chaos.Answer, r.size(2000))
	bodies := make([]io.Reader, len(answers))
	r.Each(busyConnections, func(caller int) {
		for i := caller; i < len(answers); i += busyConnections {
			w := r.newWire()
			sent := time.Now()
			response, err := w.begin(ctx, siteRequest("/events", "load", r.key("customer", i%siteCustomers))) //nolint:bodyclose // hangUp closes the connection
			r.Must(err)
			answers[i] = answerOf(sent, response.StatusCode, nil)
			bodies[i] = response.Body
		}
	})
	r.load = resultOf(answers)

	taken := 0
	for key := range r.app.owedByKey() {
		taken += int(r.used(key)["slots"])
	}
	r.bound(taken == r.load.Allowed, "%d streams held %d slots", r.load.Allowed, taken)
	if r.capped {
		r.bound(r.load.Allowed+r.load.withStatus(http.StatusServiceUnavailable) == r.load.Checks, "streams got answers other than 200 and 503")
	} else {
		r.boundAllServed()
	}

	if restart {
		r.Nodes[0].Kill()
	}
	r.app.endStreams()
	for i, body := range bodies {
		_, err := io.Copy(io.Discard, body)
		r.Expect(err == nil || !answers[i].Allowed, "a stream broke: %v", err)
	}
	if restart {
		r.Sleep(time.Second)
		r.Must(r.Nodes[0].Start())
		r.AwaitReady()
	}
}
