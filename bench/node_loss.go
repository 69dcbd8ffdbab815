package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/internal/test/harness"
)

const (
	beforeLoss = 2 * time.Second
	lossTime   = 15 * time.Second
	// A second is slow if over 1 % of its requests fail or take longer than slowRequest.
	slowRequest = 500 * time.Millisecond
	// recoverySeconds bounds the slow seconds where there is a second node.
	recoverySeconds = 10
)

const lossPolicies = `policies:
- { id: rate, match: { route: /items }, key: apiKey, limit: 600/min, onStoreFailure: local }
- { id: spent, match: { route: /spent }, capacity: 0, onStoreFailure: local }
`

// nodeLoss is a fault of the first node.
type nodeLoss struct {
	name  string
	nodes int
	fault func(*harness.Process)
}

// playNodeLosses prints what a dead and a hung node cost behind each gateway.
func playNodeLosses(ctx context.Context, out io.Writer, weir string) error {
	fmt.Fprintln(out, "| fault | gateway | failed (%) | unchecked (%) | p50 (ms) | p99 (ms) | fast again after (s) |\n|---|---|--:|--:|--:|--:|--:|")
	var broken brokenBounds
	for _, l := range []nodeLoss{
		{"the only node is dead", 1, (*harness.Process).Kill},
		{"the only node hangs", 1, (*harness.Process).Pause},
		{"one of two is dead", 2, (*harness.Process).Kill},
		{"one of two hangs", 2, (*harness.Process).Pause},
	} {
		if err := harness.WithGroup(ctx, func(group *harness.Group) error { return l.play(ctx, out, group, weir, &broken) }); err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
	}
	return broken.report(out)
}

// play loads all gateways at the same time.
func (l nodeLoss) play(ctx context.Context, out io.Writer, group *harness.Group, weir string, broken *brokenBounds) error {
	w, err := startWorldAt(ctx, group, weir, layout{policies: lossPolicies}, oneRegion(l.nodes))
	if err != nil {
		return err
	}
	app := startCountingApp()
	defer app.Close()
	tested := slices.DeleteFunc(slices.Clone(gateways), func(g gateway) bool { return g == traefikGateway && l.nodes > 1 })
	addrs := make([]string, len(tested))
	for i, g := range tested {
		addrs[i], err = g.start(ctx, group, w.servers, app)
		if err != nil {
			return err
		}
	}
	within := make([][]chaos.Answer, len(tested))
	beyond := make([][]chaos.Answer, len(tested))
	var load sync.WaitGroup
	for i, addr := range addrs {
		load.Go(func() { within[i] = requestSteadily(ctx, "http://"+addr+"/items", 200) })
		load.Go(func() { beyond[i] = requestSteadily(ctx, "http://"+addr+"/spent", 20) })
	}
	pause(ctx, beforeLoss)
	lost := time.Now()
	l.fault(w.servers[0].Process)
	load.Wait()
	if err := ctx.Err(); err != nil {
		return err
	}

	for i, g := range tested {
		honest := chaos.Count(sentWithin(within[i], lost, lossTime))
		spent := chaos.Count(sentWithin(beyond[i], lost, lossTime))
		failed := honest.Checks - honest.Allowed
		slow := slowUntil(within[i], lost)
		recovery := "never"
		if slow < lossTime {
			recovery = fmt.Sprintf("%.0f", slow.Seconds())
		}
		fmt.Fprintf(out, "| %s | %s | %.1f | %.1f | %.0f | %.0f | %s |\n", l.name, g.name,
			100*float64(failed)/float64(honest.Checks), 100*float64(spent.Allowed)/float64(spent.Checks), honest.Took(50), honest.Took(99), recovery)
		row := g.name + ", " + l.name
		broken.unless(failed == 0 || g == traefikGateway, row, "%d requests failed", failed)
		broken.unless(l.nodes == 1 || slow.Seconds() <= recoverySeconds, row, "requests were slow for %s", slow)
	}
	return nil
}

// requestSteadily sends requests before and during the loss, whether or not earlier ones were answered.
func requestSteadily(ctx context.Context, url string, perSecond int) []chaos.Answer {
	client := loadClient()
	client.Timeout = 10 * time.Second // outlasts the timeout of each gateway that fails open
	defer client.CloseIdleConnections()
	get := ask(func(ctx context.Context, customer string) (bool, error) {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		if err != nil {
			return false, err
		}
		request.Header.Set("X-Api-Key", customer)
		res, err := client.Do(request)
		if err != nil {
			return false, err
		}
		_, err = io.Copy(io.Discard, res.Body)
		return res.StatusCode == http.StatusOK, errors.Join(err, res.Body.Close())
	})
	c := chaos.Customers{Count: perSecond, Rounds: int((beforeLoss + lossTime).Seconds()), Every: time.Second, Burst: 1, Regions: []int{0}}
	return slices.Concat(c.Play(ctx, [][]chaos.Node{{get}}, map[string]string{"customer": "key-"})...)
}

func sentWithin(answers []chaos.Answer, from time.Time, length time.Duration) []chaos.Answer {
	return slices.DeleteFunc(slices.Clone(answers), func(a chaos.Answer) bool { return a.Sent.Before(from) || a.Sent.Sub(from) >= length })
}

// slowUntil returns the time from the loss to the end of the last slow second.
func slowUntil(answers []chaos.Answer, lost time.Time) (until time.Duration) {
	for at := time.Duration(0); at < lossTime; at += time.Second {
		second := sentWithin(answers, lost.Add(at), time.Second)
		slow := 0
		for _, a := range second {
			if !a.Allowed || a.Done.Sub(a.Sent) > slowRequest {
				slow++
			}
		}
		if 100*slow > len(second) {
			until = at + time.Second
		}
	}
	return until
}
