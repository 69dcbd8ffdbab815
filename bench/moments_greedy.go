package main

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
)

const (
	// greedyBurst and greedyGap are what a greedy customer sends to each of their regions: 1.5 capacities, or twice the refill.
	greedyBurst = 30
	greedyGap   = 500 * time.Millisecond
)

// greedyHabits are the ways to ask for too much. Customers who rest let a debt refill, partly or fully, and then try to overdraw again.
var greedyHabits = []struct {
	burstEvery time.Duration
	rests      bool
}{{time.Minute, false}, {11 * time.Second, true}, {65 * time.Second, true}}

// momentBounds plays greedy customers and fails if one is admitted beyond the guarantee.
// The crowded moments follow the others, since the nodes of all six would leave two cores no room for a crowd.
func momentBounds(t *lab.Trial, f *lab.Flags) {
	weir := f.Weir()
	selects := f.Only()
	duration := f.Duration("duration", 30*time.Second, "how long the customers play")
	f.Parse()
	t.Expect(*duration >= time.Second, "-duration is %s; use a second or more", duration)
	t.Printf("Each moment lasts %s.\n", duration)
	table := t.Table("moment", "customers call", "checks|%d", "no answer (%)|%.1f", "failure mode (%)|%.1f", "admitted (% of central)|%.1f", "tokens beyond the limit|%.1f", "bound|%g")
	for _, crowded := range []bool{false, true} {
		batch := slices.DeleteFunc(selectedMoments(selects), func(m moment) bool { return m.crowded != crowded })
		rows := make([][][]any, len(batch))
		setup{weir: *weir}.sideBySide(t, batch, func(i int, c *lab.Cluster) {
			c.Sleep(time.Duration(i) * batch[i].stagger())
			inOne, inAll := batch[i].playGreedy(c, *duration)
			rows[i] = batch[i].judgeGreedy(t, inOne, inAll)
		})
		table.Rows(rows...)
	}
}

// stagger keeps apart the bursts of moments that are played side by side.
func (m moment) stagger() time.Duration {
	if m.crowded {
		return 10 * time.Second
	}
	return 2 * time.Second
}

// playGreedy plays each habit in the last region, and in all that answer. A crowd returns every minute.
func (m moment) playGreedy(c *lab.Cluster, duration time.Duration) (inOne, inAll [][]chaos.Answer) {
	customers := slices.Concat(m.greedy(m.regions-1, 0, duration), m.greedy(m.firstLive(), time.Second, duration))
	nodes := dialGRPC(c)
	answers := m.prepare(c.Trial, nodes, "greedy", len(customers))
	if m.hurried {
		nodes = announcingDeadlines(c)
	}
	m.begin(c)
	var crowds sync.WaitGroup
	for at := time.Duration(0); m.crowded && at < duration; at += time.Minute {
		crowds.Go(func() {
			c.Sleep(at)
			pagePolicy.play(c.Trial, nodes, fmt.Sprint("crowd-", at), m.withinLimit())
		})
	}
	for i, during := range pagePolicy.play(c.Trial, nodes, "greedy", customers) {
		answers[i] = append(answers[i], during...)
	}
	crowds.Wait()
	return answers[:len(greedyHabits)], answers[len(greedyHabits):]
}

// greedy returns a customer of each habit, who calls firstRegion and all after it.
func (m moment) greedy(firstRegion int, from, duration time.Duration) []schedule {
	all := make([]schedule, len(greedyHabits))
	for i, habit := range greedyHabits {
		start := from + time.Duration(i)*time.Second/time.Duration(len(all))
		for region := firstRegion; region < m.regions; region++ {
			for at := start; at < start+duration; at += habit.burstEvery {
				all[i] = append(all[i], series(region, at, greedyBurst, pageGap)...)
			}
			if !habit.rests {
				all[i] = append(all[i], series(region, start, int(duration/greedyGap), greedyGap)...)
			}
		}
		slices.SortFunc(all[i], func(a, b plannedCheck) int { return cmp.Compare(a.at, b.at) })
	}
	return all
}

func (m moment) judgeGreedy(t *lab.Trial, inOne, inAll [][]chaos.Answer) (rows [][]any) {
	judge := func(calls string, customers [][]chaos.Answer, bound float64) {
		var worst float64
		for _, answers := range customers {
			chaos.Judge(pageLimit, answers)
			worst = max(worst, certainExcess(pageLimit, answers))
		}
		v := count(customers...)
		rows = append(rows, []any{m.name, calls, v.Checks, v.failedPercent(), v.percent(v.FailureMode), lab.Percent(v.Allowed, v.Central), worst, bound})
		t.Bound(worst <= bound, m.name+", "+calls, "%.1f tokens beyond the limit, and the bound is %g", worst, bound)
		t.Bound(2*(v.Failed+v.FailureMode) <= v.Checks, m.name+", "+calls, "most checks were not decided in time; use an idle machine, or select fewer moments")
	}
	if m.moves {
		judge("one other region", inOne, overdraftBound(pageLimit, m.regions))
	} else {
		judge("one region", inOne, 0)
	}
	judge("all regions", inAll, overdraftBound(pageLimit, m.regions))
	return rows
}

// overdraftBound is what overdrafts may add for a customer who calls several regions.
func overdraftBound(l chaos.Limit, regions int) float64 { return float64(regions-1) * l.Capacity }

// certainExcess returns the most that any time T admitted beyond C + R × (T + 1 s), without the failure mode's admissions.
// Unlike in chaos.Judge, T lasts until the last answer, since a crowd can delay a decision by seconds.
func certainExcess(l chaos.Limit, answers []chaos.Answer) (worst float64) {
	admitted := slices.DeleteFunc(slices.Clone(answers), func(a chaos.Answer) bool { return !a.Allowed || a.Source == "failure-mode" })
	slices.SortFunc(admitted, func(a, b chaos.Answer) int { return a.Done.Compare(b.Done) })
	for _, first := range admitted {
		var spent float64
		for _, a := range admitted {
			if !a.Sent.Before(first.Sent) {
				spent += a.Cost
				worst = max(worst, spent-l.Capacity-l.Refill*(a.Done.Sub(first.Sent).Seconds()+1))
			}
		}
	}
	return worst
}
