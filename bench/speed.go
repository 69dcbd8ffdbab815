package main

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/middleware"
)

const (
	callers     = 64
	connections = 8
	manyKeys    = 100_000
	rounds      = 7
	roundTime   = time.Second
)

// server is one way to ask.
type server struct {
	name string
	pid  int
	// checks in one call
	checks int
	call   func(caller int) error
}

// process is a running server.
type process struct {
	grpc, http string
	pid        int
}

func processFlags(f *lab.Flags, name, what string) *process {
	var p process
	f.StringVar(&p.grpc, name, "", "gRPC address of "+what)
	f.StringVar(&p.http, name+"-http", "", "HTTP address of "+what)
	f.IntVar(&p.pid, name+"-pid", 0, "process of "+what)
	return &p
}

// speed compares the CPU time that servers need for a check, and their latency at equal load.
func speed(t *lab.Trial, f *lab.Flags) {
	peer := processFlags(f, "ratelimit", "envoyproxy/ratelimit")
	empty := processFlags(f, "empty", "the command empty")
	node := processFlags(f, "node", "a node with a bucket")
	quota := processFlags(f, "quota", "a node with a quota")
	old := processFlags(f, "release", "a node of another version, with a bucket")
	oldQuota := processFlags(f, "release-quota", "a node of that version, with a quota")
	var other release
	f.StringVar(&other.name, "release-name", "", "that version")
	f.StringVar(&other.binary, "release-weir", "", "binary of that version")
	weir := f.Weir()
	selects := f.Only()
	runs := f.Int("runs", planRuns, "how often three limits are measured")
	redisPID := f.Int("redis-pid", 0, "process of their Redis")
	f.Parse("ratelimit", "ratelimit-pid", "empty", "empty-pid", "empty-http", "node", "node-pid", "node-http", "quota", "quota-pid", "redis-pid")

	if selects("three limits") {
		t.Run("three limits", func(t *lab.Trial) { planCosts(t, peer, *redisPID, *weir, other, *runs) })
	} else {
		t.Expect(*runs == planRuns, "-runs applies to three limits; select those with -only, or leave -runs out")
	}
	if !selects("one limit") {
		return
	}

	others := metered(*redisPID, peer.asEnvoy(t, "envoyproxy/ratelimit"), empty.asEnvoy(t, "an empty grpc-go server"), empty.asProxy(t, "an empty net/http server"))
	current := metered(*redisPID, weirProtocols(t, node, quota)...)
	var released []*meteredServer
	if other.binary != "" {
		released = metered(*redisPID, weirProtocols(t, old, oldQuota)...)
	}
	playRounds(t, playOrder(others, current, released), cpuRounds, cpuRoundTime)

	printCPU(t, others[0], slices.Concat(others, current))
	if released != nil {
		compareCPU(t, cpuRuns{{base: others[0], current: current, released: released}}, other.name)
	}
	latencies(t, []server{others[0].server, current[0].server})
}

// latencies offers the same loads to each server, in alternating rounds of a second.
func latencies(t *lab.Trial, servers []server) {
	row := t.Table("server", "offered checks per second|%d", "p50 (ms)|%.2f", "p99 (ms)|%.2f", "p99 of each round (ms)")
	for _, rate := range []int{1000, 5000} {
		for i, rounds := range alternate(5, len(servers), func(i, _ int) []chaos.Answer { return offer(t, rate, servers[i].call) }) {
			var each []string
			for _, round := range rounds {
				each = append(each, fmt.Sprintf("%.0f", count(round).Took(99)))
			}
			row(servers[i].name, rate, count(rounds...).Took(50), count(rounds...).Took(99), strings.Join(each, ", "))
		}
	}
}

// offer sends a second of evenly spaced calls, which must succeed.
func offer(t *lab.Trial, rate int, call func(caller int) error) []chaos.Answer {
	answers := t.Time(lab.Even(rate, time.Second), func(i int) error { return call(i % callers) })
	t.Must(count(answers).Err)
	return answers
}

// keepBusy lets all callers call for a round, as fast as they are answered.
func keepBusy(t *lab.Trial, length time.Duration, call func(caller int) error) []chaos.Answer {
	answers := t.Repeat(callers, 0, length, func(caller, _ int) (bool, error) {
		t.Must(call(caller))
		return true, nil
	})
	return slices.Concat(answers...)
}

func (p *process) asEnvoy(t *lab.Trial, name string) server {
	var asks [connections]ask
	for i := range asks {
		asks[i] = envoy(dial(t, p.grpc))
	}
	return server{name, p.pid, 1, func(caller int) error {
		_, err := asks[caller%connections](t.Ctx, key())
		return err
	}}
}

// asProxy calls forward auth, and expects an admission with the given headers.
func (p *process) asProxy(t *lab.Trial, name string, headers ...string) server {
	const request = "GET /v1/forward-auth/header.customer=Weir-Customer HTTP/1.1\r\nHost: weir\r\n" +
		"X-Forwarded-For: 203.0.113.7\r\nX-Forwarded-Method: GET\r\nX-Forwarded-Uri: /items\r\nWeir-Customer: "

	wires := openWires(t.Ctx, t, p.http, callers, oneAddress(1))
	return server{name, p.pid, 1, func(caller int) error {
		status, answer, err := wires[caller].exchange(t.Ctx, request+key()+"\r\n\r\n", io.Discard)
		if err != nil {
			return err
		}
		if status != http.StatusOK || slices.ContainsFunc(headers, func(h string) bool { return answer.Get(h) == "" }) {
			return fmt.Errorf("no limit admitted the request: status %d, headers %v", status, answer)
		}
		return nil
	}}
}

// weirProtocols returns the rows of one version of Weir, with Envoy's protocol first.
func weirProtocols(t *lab.Trial, node, quota *process) []server {
	var nodes, quotas, streams [connections]chaos.Node
	for i := range connections {
		stream, err := middleware.DialStream(node.grpc)
		t.Must(err)
		streams[i] = stream
		nodes[i] = grpcNode{dial(t, node.grpc)}
		quotas[i] = grpcNode{dial(t, quota.grpc)}
	}
	over := func(clients []chaos.Node, request func() *weirv1.CheckRequest) func(int) error {
		return func(caller int) error {
			r, err := clients[caller%len(clients)].Check(t.Ctx, request())
			return cmp.Or(err, byStore(r))
		}
	}
	wires := openWires(t.Ctx, t, node.http, callers, oneAddress(1))
	connect := func(caller int, method string, in, out proto.Message) {
		body, err := proto.Marshal(in)
		t.Must(err)
		var answer bytes.Buffer
		status, _, err := wires[caller].exchange(t.Ctx, fmt.Sprintf("POST /weir.v1.LimiterService/%s HTTP/1.1\r\nHost: weir\r\nContent-Type: application/proto\r\n"+
			"Connect-Protocol-Version: 1\r\nContent-Length: %d\r\n\r\n%s", method, len(body), body), &answer)
		t.Must(err)
		t.Expect(status == http.StatusOK, "%s: status %d: %s", method, status, &answer)
		t.Must(proto.Unmarshal(answer.Bytes(), out))
	}
	return []server{
		node.asEnvoy(t, "Weir, Envoy's protocol"),
		node.asProxy(t, "Weir, forward auth", "RateLimit"),
		{"Weir, Connect over HTTP/1.1", node.pid, 1, func(caller int) error {
			r := &weirv1.CheckResponse{}
			connect(caller, "Check", check(), r)
			return byStore(r)
		}},
		{"Weir, gRPC", node.pid, 1, over(nodes[:], check)},
		{"Weir, gRPC, quotas of 100 busy customers", quota.pid, 1, over(quotas[:], func() *weirv1.CheckRequest {
			return &weirv1.CheckRequest{Attributes: map[string]string{"tenant": strconv.Itoa(rand.IntN(100))}}
		})},
		{"Weir, streams", node.pid, 1, over(streams[:], check)},
		{"Weir, one stream", node.pid, 1, over(streams[:1], check)},
		{"Weir, batches of 100", node.pid, 100, func(caller int) (err error) {
			batch := &weirv1.CheckBatchRequest{Checks: make([]*weirv1.CheckRequest, 100)}
			for i := range batch.Checks {
				batch.Checks[i] = check()
			}
			r := &weirv1.CheckBatchResponse{}
			connect(caller, "CheckBatch", batch, r)
			for _, result := range r.GetResults() {
				err = cmp.Or(err, byStore(result.GetResponse()))
			}
			return err
		}},
	}
}

// byStore fails when something cheaper decided.
func byStore(r *weirv1.CheckResponse) error {
	if d := r.GetDecisions(); len(d) != 1 || d[0].GetSource() != "store" {
		return fmt.Errorf("the store did not decide: %v", r)
	}
	return nil
}

func check() *weirv1.CheckRequest {
	return &weirv1.CheckRequest{Attributes: map[string]string{"customer": key()}}
}

func key() string { return "key-" + strconv.Itoa(rand.IntN(manyKeys)) }
