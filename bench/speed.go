package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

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
	pid  string
	call func(ctx context.Context, caller int) error
	// checks in one call
	checks int
	// used so far
	cpu, redisCPU time.Duration
	done          int64
}

// speedSetup holds the addresses and process ids of ratelimit, a node with a bucket, their Redis, and a node with a quota.
type speedSetup struct{ peer, peerPID, node, nodeGRPC, nodePID, redisPID, quotaGRPC, quotaPID string }

// speed compares the CPU time that servers need for a check, and their latency at equal load.
// releases has the name, gRPC address and process id of each further node.
func speed(ctx context.Context, out io.Writer, setup speedSetup, releases []string) error {
	servers, err := setup.connect(ctx)
	if err != nil {
		return err
	}
	for release := range slices.Chunk(releases, 3) {
		s, err := envoyServer("Weir "+release[0]+", Envoy's protocol", release[1], release[2])
		if err != nil {
			return err
		}
		servers = append(servers, s)
	}
	for range rounds {
		for _, s := range servers {
			if err := s.round(ctx, setup.redisPID); err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
	}
	fmt.Fprintln(out, "| server | server CPU (µs) | Redis CPU (µs) | checks per server CPU second (ratelimit = 1) | the same, Redis included |\n|---|---|---|---|---|")
	baseOwn, baseRedis := servers[0].perCheck()
	for _, s := range servers {
		own, redis := s.perCheck()
		fmt.Fprintf(out, "| %s | %.1f | %.1f | %.1f | %.1f |\n", s.name, own, redis, baseOwn/own, (baseOwn+baseRedis)/(own+redis))
	}
	return latencies(ctx, out, servers[:2])
}

// perCheck returns the microseconds of CPU in the server and in Redis.
func (s *server) perCheck() (own, redis float64) {
	return float64(s.cpu.Microseconds()) / float64(s.done), float64(s.redisCPU.Microseconds()) / float64(s.done)
}

// envoyServer connects to a rate limit service of Envoy's.
func envoyServer(name, address, pid string) (*server, error) {
	var asks [connections]ask
	for i := range asks {
		c, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return nil, err
		}
		asks[i] = envoy(c)
	}
	return &server{name: name, pid: pid, checks: 1, call: func(ctx context.Context, caller int) error {
		_, err := asks[caller%connections](ctx, key())
		return err
	}}, nil
}

// connect returns the servers, with the two that speak Envoy's protocol first. The connections end with the process.
func (setup speedSetup) connect(ctx context.Context) ([]*server, error) {
	peer, peerErr := envoyServer("envoyproxy/ratelimit", setup.peer, setup.peerPID)
	node, nodeErr := envoyServer("Weir, Envoy's protocol", setup.nodeGRPC, setup.nodePID)
	if err := errors.Join(peerErr, nodeErr); err != nil {
		return nil, err
	}
	var nodes, quotas [connections]weirv1.LimiterServiceClient
	var streams [connections]*middleware.Stream
	for i := range nodes {
		c, err := grpc.NewClient(setup.nodeGRPC, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return nil, err
		}
		nodes[i] = weirv1.NewLimiterServiceClient(c)
		if c, err = grpc.NewClient(setup.quotaGRPC, grpc.WithTransportCredentials(insecure.NewCredentials())); err != nil {
			return nil, err
		}
		quotas[i] = weirv1.NewLimiterServiceClient(c)
		if streams[i], err = middleware.DialStream(setup.nodeGRPC); err != nil {
			return nil, err
		}
	}
	var wires [callers]wire
	for i := range wires {
		c, err := (&net.Dialer{}).DialContext(ctx, "tcp", setup.node)
		if err != nil {
			return nil, err
		}
		wires[i] = wire{c, bufio.NewReader(c)}
	}
	return []*server{
		peer, node,
		{name: "Weir, Connect over HTTP/1.1", pid: setup.nodePID, checks: 1, call: func(_ context.Context, caller int) error {
			r := &weirv1.CheckResponse{}
			err := wires[caller].call("Check", check(), r)
			return cmp.Or(err, byStore(r))
		}},
		{name: "Weir, gRPC", pid: setup.nodePID, checks: 1, call: func(ctx context.Context, caller int) error {
			r, err := nodes[caller%connections].Check(ctx, check())
			return cmp.Or(err, byStore(r))
		}},
		{name: "Weir, gRPC, quotas of 100 busy customers", pid: setup.quotaPID, checks: 1, call: func(ctx context.Context, caller int) error {
			r, err := quotas[caller%connections].Check(ctx, &weirv1.CheckRequest{Attributes: map[string]string{"tenant": strconv.Itoa(rand.IntN(100))}})
			return cmp.Or(err, byStore(r))
		}},
		{name: "Weir, streams", pid: setup.nodePID, checks: 1, call: func(ctx context.Context, caller int) error {
			r, err := streams[caller%connections].Check(ctx, check())
			return cmp.Or(err, byStore(r))
		}},
		{name: "Weir, one stream", pid: setup.nodePID, checks: 1, call: func(ctx context.Context, _ int) error {
			r, err := streams[0].Check(ctx, check())
			return cmp.Or(err, byStore(r))
		}},
		{name: "Weir, batches of 100", pid: setup.nodePID, checks: 100, call: func(_ context.Context, caller int) error {
			batch := &weirv1.CheckBatchRequest{Checks: make([]*weirv1.CheckRequest, 100)}
			for i := range batch.Checks {
				batch.Checks[i] = check()
			}
			r := &weirv1.CheckBatchResponse{}
			err := wires[caller].call("CheckBatch", batch, r)
			for _, result := range r.GetResults() {
				err = cmp.Or(err, byStore(result.GetResponse()))
			}
			return err
		}},
	}, nil
}

// wire is a connection over HTTP/1.1 that takes less of the processor than net/http's client,
// so that the server is what is busy.
type wire struct {
	net.Conn
	answers *bufio.Reader
}

func (w *wire) call(method string, in, out proto.Message) error {
	body, err := proto.Marshal(in)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "POST /weir.v1.LimiterService/%s HTTP/1.1\r\nHost: weir\r\nContent-Type: application/proto\r\n"+
		"Connect-Protocol-Version: 1\r\nContent-Length: %d\r\n\r\n%s", method, len(body), body)
	if err != nil {
		return err
	}
	r, err := http.ReadResponse(w.answers, nil)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	if body, err = io.ReadAll(r.Body); err != nil || r.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s: %w", r.Status, body, err)
	}
	return proto.Unmarshal(body, out)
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

// round lets all callers ask for a while.
func (s *server) round(ctx context.Context, redisPID string) error {
	before, err := cpu(s.pid)
	redisBefore, redisErr := cpu(redisPID)
	if err := errors.Join(err, redisErr); err != nil {
		return err
	}
	var group errgroup.Group
	var done atomic.Int64
	end := time.Now().Add(roundTime)
	for i := range callers {
		group.Go(func() error {
			for time.Now().Before(end) {
				if err := s.call(ctx, i); err != nil {
					return err
				}
				done.Add(int64(s.checks))
			}
			return nil
		})
	}
	err = group.Wait()
	after, err2 := cpu(s.pid)
	redisAfter, redisErr := cpu(redisPID)
	s.cpu, s.redisCPU = s.cpu+after-before, s.redisCPU+redisAfter-redisBefore
	s.done += done.Load()
	return errors.Join(err, err2, redisErr)
}

// cpu is the processor time that processes have used together. Linux only.
func cpu(pids ...string) (sum time.Duration, err error) {
	for _, pid := range pids {
		text, err := os.ReadFile("/proc/" + pid + "/stat") //nolint:gosec // the script names the process
		if err != nil {
			return 0, err
		}
		// Behind the name in brackets, fields 12 to 15 are user and system time in hundredths of a second: its own, and that of children that have ended.
		_, rest, _ := strings.Cut(string(text), ") ")
		for _, field := range strings.Fields(rest)[11:15] {
			hundredths, _ := strconv.Atoi(field) // the kernel writes numbers
			sum += time.Duration(hundredths) * 10 * time.Millisecond
		}
	}
	return sum, nil
}
