package main

import (
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
)

// playRedisDeadline prints how many checks miss a deadline of 20 ms, which is shorter than the store deadline, when Redis hangs.
func playRedisDeadline(t *lab.Trial, f *lab.Flags) {
	const hangTime = 8 * time.Second
	weir := f.Weir()
	f.Parse()
	c := lab.Start(t, *weir, oneRegion(1))
	nodes := withDeadlines(dialGRPC(c))
	tested := []regionPolicy{pagePolicy, logPolicy, closedPolicy, {name: "`local` bucket and `open` quota", load: "plain"}}
	customers := crowd{Count: 100, Rounds: int((beforeLoss + hangTime).Seconds()), Every: time.Second, Burst: 1, Regions: one}
	answers := make([][][]chaos.Answer, len(tested))
	hung := duringLoad(t, c.Stores[0].Pause, len(tested), func(i int) { answers[i] = customers.sendEach(t, nodes, "load", tested[i].load) })

	row := t.Table("policy", "checks|%d", "admitted|%d", "missed the deadline|%d", "p99 (ms)|%.1f", "slowest (ms)|%.1f")
	for i, p := range tested {
		v := count(sentWithin(answers[i], hung, hangTime))
		row(p.name, v.Checks, v.Allowed, v.Failed, v.Took(99), v.Took(100))

		missed := lab.Customers{Kind: p.load, Answers: answers[i]}.Trace(func(a chaos.Answer) bool { return a.Err != nil && !a.Sent.Before(hung) })
		t.BoundFor(missed, v.Failed == 0, p.name, "%d checks missed the deadline", v.Failed)
	}
}
