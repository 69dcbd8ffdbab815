package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/internal/test/harness"
)

// playRedisDeadline prints how many checks miss a deadline of 20 ms, which is shorter than the store deadline, when Redis hangs.
func playRedisDeadline(ctx context.Context, out io.Writer, weir string) error {
	const hangTime = 8 * time.Second
	tested := []regionPolicy{pagePolicy, logPolicy, closedPolicy, {name: "`local` bucket and `open` quota", load: "plain"}}
	answers := make([][]chaos.Answer, len(tested))
	var hung time.Time
	if err := harness.WithGroup(ctx, func(group *harness.Group) error {
		w, err := startWorldAt(ctx, group, weir, layout{}, oneRegion(1))
		if err != nil {
			return err
		}
		nodes, err := w.dialGRPC(ctx)
		if err != nil {
			return err
		}
		nodes = withDeadlines(nodes)
		c := chaos.Customers{Count: 100, Rounds: int((beforeLoss + hangTime).Seconds()), Every: time.Second, Burst: 1, Regions: []int{0}}
		var load sync.WaitGroup
		for i, p := range tested {
			load.Go(func() { answers[i] = slices.Concat(c.Play(ctx, nodes, map[string]string{"load": p.load})...) })
		}
		pause(ctx, beforeLoss)
		hung = time.Now()
		w.stores[0].Pause()
		load.Wait()
		return ctx.Err()
	}); err != nil {
		return err
	}

	fmt.Fprintln(out, "| policy | checks | admitted | missed the deadline | p99 (ms) | slowest (ms) |\n|---|--:|--:|--:|--:|--:|")
	var broken brokenBounds
	for i, p := range tested {
		v := chaos.Count(sentWithin(answers[i], hung, hangTime))
		fmt.Fprintf(out, "| %s | %d | %d | %d | %.1f | %.1f |\n", p.name, v.Checks, v.Allowed, v.Failed, v.Took(99), v.Took(100))
		broken.unless(v.Failed == 0, p.name, "%d checks missed the deadline", v.Failed)
	}
	return broken.report(out)
}
