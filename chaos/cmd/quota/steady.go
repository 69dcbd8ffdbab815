package main

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/quota"
)

// steady uses up a quota of 10,000 at 10 checks a second, from one region and from all.
func steady(ctx context.Context, c *cluster, out io.Writer) {
	const size = 10_000
	fmt.Fprintln(out, "| Traffic | Admitted | Decided by the home region | Took 100 ms or more | Largest error of `remaining` |\n|---|--:|--:|--:|--:|")
	var customers sync.WaitGroup
	for title, nodes := range map[string][]node{"One region": c.in("eu"), "All regions": c.nodes} {
		u := c.newCustomer(ctx, title, size, quota.Open)
		customers.Go(func() {
			var mu sync.Mutex
			var remote, slow, worst int64
			pace(ctx, size+20, 10, func(i int) {
				began := time.Now()
				response := u.check(ctx, nodes[i%len(nodes)])
				mu.Lock()
				defer mu.Unlock()
				if time.Since(began) >= 2*chaos.OneWay {
					slow++
				}
				for _, d := range response.GetDecisions() {
					if d.GetSource() == "home" {
						remote++
					}
					difference := d.GetRemaining() - (size - u.admitted.Load())
					worst = max(worst, difference, -difference)
				}
			})
			fmt.Fprintf(out, "| %s | %d | %d | %d | %d |\n", title, u.admitted.Load(), remote, slow, worst)
			c.expect(max(remote, slow) <= size/200, "%s: more than 0.5 %% of the checks waited", title)
			c.expect(worst <= size*3/100, "%s: remaining was off by more than 3 %% of the limit", title)
		})
	}
	customers.Wait()
	c.judge(ctx, io.Discard)
}
