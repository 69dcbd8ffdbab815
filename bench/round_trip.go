package main

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
)

const (
	tripRate   = 1000
	tripRounds = 10
	// rareGC keeps the garbage collections of the caller and the proxy out of every server's p99.
	rareGC = 3000
)

// jsonLimiter is a server that is asked in JSON over HTTP/1.1.
type jsonLimiter struct {
	name, url string
	// request is the body, with a verb for the key. An answer contains byStore if Redis decided it.
	request, byStore string
}

// roundTrips prints rows that compare ratelimit with nodes on one Redis.
func roundTrips(t *lab.Trial, f *lab.Flags) {
	redis := f.String("redis", "", "address of Redis")
	ratelimit := f.String("ratelimit", "", "HTTP address of envoyproxy/ratelimit")
	node := f.String("node", "", "HTTP address of a node")
	release := f.String("release", "", "HTTP address of a node of another version")
	releaseName := f.String("release-name", "", "that version")
	f.BoolVar(&t.Continued, "continued", false, "leave out the heading")
	f.Parse("redis", "ratelimit", "node")
	debug.SetGCPercent(rareGC)
	weir := func(name, addr string) jsonLimiter {
		return jsonLimiter{name, "http://" + addr + "/weir.v1.LimiterService/Check", `{"attributes":{"customer":%q}}`, `"store"`}
	}
	limiters := []jsonLimiter{
		{"envoyproxy/ratelimit", "http://" + *ratelimit + "/json", `{"domain":"bench","descriptors":[{"entries":[{"key":"customer","value":%q}]}]}`, `"OK"`},
		weir("Weir", *node),
	}
	if *release != "" {
		limiters = append(limiters, weir("Weir "+*releaseName, *release))
	}
	ping := medianPing(t, *redis)
	client := lab.NewClient()
	rounds := alternate(1+tripRounds, len(limiters), func(i, round int) []chaos.Answer { return limiters[i].offer(t, client, uint64(round)) })
	row := t.Table("round trip to Redis (ms)|%.2f", "server", "p50 (ms)|%.2f", "p99 (ms)|%.2f", "p50 (ratelimit = 1)|%.2f", "p99 (ratelimit = 1)|%.2f", "not decided by Redis (%)|%.1f")
	base := count(rounds[0][1:]...) // the first round opens the connections
	for i, l := range limiters {
		v := count(rounds[i][1:]...)
		row(ping.Seconds()*1e3, l.name, v.Took(50), v.Took(99), v.Took(50)/base.Took(50), v.Took(99)/base.Took(99), v.failedPercent())
	}
}

// medianPing measures the round trip that the limiters really get.
func medianPing(t *lab.Trial, redis string) time.Duration {
	w := openWires(t.Ctx, t, redis, 1, oneAddress(1))[0]
	took := make([]time.Duration, 200)
	for i := range took {
		began := time.Now()
		_, _ = io.WriteString(w.conn, "*1\r\n$4\r\nPING\r\n") // after a failure, reading fails too
		_, err := w.answers.ReadString('\n')
		t.Must(err)
		took[i] = time.Since(began)
	}
	slices.Sort(took)
	return took[len(took)/2]
}

// offer sends a second of checks at random intervals, whether or not earlier ones were answered.
func (l jsonLimiter) offer(t *lab.Trial, client *http.Client, seed uint64) []chaos.Answer {
	random := rand.New(rand.NewPCG(seed, 0))
	var due time.Duration
	next := func(int) time.Duration {
		due += time.Duration(random.ExpFloat64() * float64(time.Second) / tripRate)
		return due
	}
	return t.Time(lab.Load{Calls: tripRate, Due: next, Precise: true}, func(int) error {
		request, err := http.NewRequestWithContext(t.Ctx, http.MethodPost, l.url, strings.NewReader(fmt.Sprintf(l.request, key())))
		t.Must(err)
		_, body, err := fetch(client, request, "Content-Type", "application/json")
		if err == nil && !strings.Contains(string(body), l.byStore) {
			return fmt.Errorf("the store did not decide: %s", body)
		}
		return err
	})
}
