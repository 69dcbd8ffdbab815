package quotas

import (
	"sync"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/quota"
)

// Steady uses up a quota at 10 checks a second, from one region and from all.
func Steady(t *lab.Trial, f *lab.Flags) {
	weir := f.Weir()
	quotaSize := f.Int64("quota", 10_000, "size of the quota")
	f.Parse()
	c := start(t, *weir)
	size := *quotaSize
	row := t.Table("Traffic", "Admitted|%d", "Decided by the home region|%d", "Took 100 ms or more|%d", "Largest error of `remaining`|%d")
	var customers sync.WaitGroup
	for title, nodes := range map[string][]lab.Node{"One region": c.In("eu"), "All regions": c.Nodes} {
		u := c.newCustomer(title, size, quota.Open)
		customers.Go(func() {
			var mu sync.Mutex
			var remote, slow, worst int64
			c.Send(lab.AtRate(int(size)+20, 10), func(i int) {
				began := time.Now()
				response := u.check(nodes[i%len(nodes)])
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
			row(title, u.admitted.Load(), remote, slow, worst)
			waited := u.trace(func(a answer) bool { return a.Source == "home" || a.Done.Sub(a.Sent) >= 2*chaos.OneWay })
			c.BoundFor(waited, max(remote, slow) <= size/200, title, "more than 0.5 %% of the checks waited")
			c.BoundFor(u.traceLimit(), worst <= size*3/100, title, "remaining was off by more than 3 %% of the limit")
		})
	}
	customers.Wait()
	c.judge(func(...any) {})
}
