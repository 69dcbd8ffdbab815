package main

import (
	"bytes"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/acquire"
)

const (
	workerCount = 20
	workerRate  = 5 // a second
	workTime    = time.Minute
	workerWait  = 30 * time.Second
)

// team is the workers that share one bucket. All but the last have a cost of 1.
type team struct {
	name            string
	burst, lastCost int64

	checks, undecided atomic.Int64

	mu    sync.Mutex
	turns []turn // in the order of their times
}

// turn is an admission, at the time when its worker woke up.
type turn struct {
	worker int
	cost   int64
	at     time.Time
}

// workers lets two teams wait in line at once, and prints a row for each.
func workers(t *lab.Trial, f *lab.Flags) {
	weir := f.Weir()
	f.Parse()
	teams := []*team{{name: "even", burst: 1, lastCost: 1}, {name: "mixed", burst: 10, lastCost: 5}}
	file := bytes.NewBufferString("policies:\n")
	for _, team := range teams {
		fmt.Fprintf(file, "- { id: %[1]s, match: { team: %[1]s }, limit: \"%d/s, burst %d\", maxWait: %s, onStoreFailure: closed }\n",
			team.name, workerRate, team.burst, workerWait)
	}
	l := lab.Regions(3)
	l.ControlPlane = lab.Control
	l.Policies = file.String()
	regions := lab.Start(t, *weir, l).Clients()
	end := time.Now().Add(workTime)
	t.Each(len(teams)*workerCount, func(i int) {
		worker := i % workerCount
		teams[i/workerCount].work(t, regions[worker%l.Regions][worker%l.Nodes], worker, end)
	})
	row := t.Table("bucket", "last worker's cost|%d", "checks per admission|%.2f", "rate used (%)|%.1f", "fewest turns|%d", "most turns|%d", "last worker's turns|%d",
		"earliest call (ms)|%d", "failure mode (checks)|%d")
	for _, team := range teams {
		team.print(row, end)
	}
}

// work takes one turn after another, as the clients' acquire does, until a turn comes after the end.
func (t *team) work(trial *lab.Trial, node chaos.Node, worker int, end time.Time) {
	cost := int64(1)
	if worker == workerCount-1 {
		cost = t.lastCost
	}
	for time.Now().Before(end) {
		res, err := acquire.Retry(trial.Ctx, workerWait, func(maxWaitMs int64) (*weirv1.CheckResponse, error) {
			res, err := node.Check(trial.Ctx, &weirv1.CheckRequest{Attributes: map[string]string{"team": t.name}, Cost: &cost, MaxWaitMs: maxWaitMs})
			t.checks.Add(1)
			if d := res.GetDecisions(); len(d) > 0 && d[0].GetSource() == "failure-mode" {
				t.undecided.Add(1)
			}
			return res, err
		})
		trial.Must(err)
		trial.Expect(res.GetAllowed(), "worker %d got no turn within %s: %v", worker, workerWait, res)
		trial.Must(acquire.AwaitTurn(trial.Ctx, res))
		t.mu.Lock()
		t.turns = append(t.turns, turn{worker, cost, time.Now()})
		t.mu.Unlock()
	}
}

// print judges fairness and the rate after the burst, which goes to the workers that are nearest to the bucket's home.
func (t *team) print(row lab.Table, end time.Time) {
	counts, spent := make([]int, workerCount), int64(0)
	for _, turn := range t.turns {
		if turn.at.Before(end) {
			if spent += turn.cost; spent > t.burst {
				counts[turn.worker]++
			}
		}
	}
	row(fmt.Sprint("5/s, burst ", t.burst), t.lastCost, float64(t.checks.Load())/float64(len(t.turns)),
		100*float64(spent-t.burst)/(workerRate*workTime.Seconds()), slices.Min(counts), slices.Max(counts), counts[workerCount-1],
		t.earliest().Milliseconds(), t.undecided.Load())
}

// earliest is the most by which a turn came before the bucket's refill since any earlier turn allowed it.
func (t *team) earliest() (most time.Duration) {
	for i, first := range t.turns {
		spent := int64(0)
		for _, last := range t.turns[i:] {
			spent += last.cost
			most = max(most, time.Duration(spent-t.burst)*time.Second/workerRate-last.at.Sub(first.at))
		}
	}
	return most
}
