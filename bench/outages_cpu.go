package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
)

// outageCosts prints the CPU time of four nodes per check. Every check is admitted, so every one must be told to the other nodes.
func outageCosts(t *lab.Trial, f *lab.Flags) {
	weir := f.Weir()
	l, runs := evenLoad{"rate", 2000, 5 * time.Second}.parse(t, f)
	t.Printf("Each pass lasts %s, at %d checks a second. Medians of %d alternating passes.\n", l.duration, l.perSecond, runs)
	row := t.Table("customers|%d", "with Redis (µs)|%.0f", "Redis is dead (µs)|%.0f", "ratio|%.2f", "failure mode with Redis (%)|%.1f")
	c := lab.Start(t, *weir, oneRegion(4))
	nodes := dialGRPC(c)
	var pids []int
	for _, n := range c.Nodes {
		pids = append(pids, n.PID())
	}
	play := func(customers, checks int, within time.Duration) *tally {
		defer t.Sleep(200 * time.Millisecond) // until the last charges are told
		all := chaos.Customers{Count: customers, Rounds: checks, Every: within / time.Duration(checks), Burst: 1, Regions: one}
		return count(all.Play(t.Ctx, nodes, map[string]string{"load": l.kind, "customer": fmt.Sprint(time.Now().UnixMilli(), "-")})...)
	}
	type pass struct{ micros, failureMode float64 }
	median := func(passes []pass) pass {
		slices.SortFunc(passes, func(a, b pass) int { return cmp.Compare(a.micros, b.micros) })
		return passes[runs/2]
	}
	for _, checks := range []int{1, 20} {
		customers := max(1, l.checks()/checks)
		measure := func() pass {
			play(200, 1, time.Second) // opens or closes the circuit breakers
			before := cpuMicros(t, pids...)
			v := play(customers, checks, l.duration)
			t.Must(v.Err)
			return pass{(cpuMicros(t, pids...) - before) / float64(v.Checks), v.percent(v.FailureMode)}
		}
		var with, without []pass
		for range runs {
			with = append(with, measure())
			c.Stores[0].Kill()
			without = append(without, measure())
			t.Must(c.Stores[0].Start())
		}
		row(customers, median(with).micros, median(without).micros, median(without).micros/median(with).micros, median(with).failureMode)
	}
}
