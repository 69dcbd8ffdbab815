package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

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
func momentBounds(ctx context.Context, out io.Writer, weir, loadTime string) error {
	duration, err := time.ParseDuration(loadTime)
	if err != nil || duration < time.Second {
		return fmt.Errorf("FOR: %q is no duration of a second or more; write for example 10m", loadTime)
	}
	selected, err := selectedMoments()
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "Each moment lasts %s.\n\n", duration)
	fmt.Fprintln(out, "| moment | customers call | checks | no answer (%) | failure mode (%) | admitted (% of central) | tokens beyond the limit | bound |")
	fmt.Fprintln(out, "|---|---|--:|--:|--:|--:|--:|--:|")
	var broken []error
	for _, crowded := range []bool{false, true} {
		batch := slices.DeleteFunc(slices.Clone(selected), func(m moment) bool { return m.crowded != crowded })
		rows, verdicts := make([]string, len(batch)), make([]error, len(batch))
		err := sideBySide(ctx, weir, layout{joined: true}, batch, func(ctx context.Context, i int, w momentWorld) error {
			pause(ctx, time.Duration(i)*batch[i].stagger())
			rows[i], verdicts[i] = batch[i].judgeGreedy(batch[i].playGreedy(ctx, w, duration))
			return ctx.Err()
		})
		if err != nil {
			return err
		}
		fmt.Fprint(out, strings.Join(rows, ""))
		broken = append(broken, verdicts...)
	}
	return errors.Join(broken...)
}

// stagger keeps apart the bursts of moments that are played side by side.
func (m moment) stagger() time.Duration {
	if m.crowded {
		return 10 * time.Second
	}
	return 2 * time.Second
}

// playGreedy plays each habit in the last region, and in all that answer. A crowd returns every minute.
func (m moment) playGreedy(ctx context.Context, w momentWorld, duration time.Duration) (inOne, inAll [][]chaos.Answer) {
	customers := slices.Concat(m.greedy(m.regions-1, 0, duration), m.greedy(m.firstLive(), time.Second, duration))
	answers := m.prepare(ctx, w, "greedy", len(customers))
	nodes := w.nodes
	if m.hurried {
		nodes = w.announcingDeadlines()
	}
	m.begin(ctx, w)
	var crowds sync.WaitGroup
	for at := time.Duration(0); m.crowded && at < duration; at += time.Minute {
		crowds.Go(func() {
			pause(ctx, at)
			playSchedules(ctx, nodes, fmt.Sprint("crowd-", at), m.withinLimit())
		})
	}
	for i, during := range playSchedules(ctx, nodes, "greedy", customers) {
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

func (m moment) judgeGreedy(inOne, inAll [][]chaos.Answer) (rows string, broken error) {
	judge := func(calls string, customers [][]chaos.Answer, bound float64) {
		var worst float64
		for _, answers := range customers {
			chaos.Judge(pageLimit, answers)
			worst = max(worst, certainExcess(pageLimit, answers))
		}
		v := chaos.Count(slices.Concat(customers...))
		percent := func(n, of int) float64 { return 100 * float64(n) / float64(of) }
		rows += fmt.Sprintf("| %s | %s | %d | %.1f | %.1f | %.1f | %.1f | %g |\n", m.name, calls, v.Checks,
			percent(v.Failed, v.Checks), percent(v.FailureMode, v.Checks), percent(v.Allowed, v.Central), worst, bound)
		if worst > bound {
			broken = errors.Join(broken, fmt.Errorf("%s, %s: %.1f tokens beyond the limit, and the bound is %g", m.name, calls, worst, bound))
		}
		if 2*(v.Failed+v.FailureMode) > v.Checks {
			broken = errors.Join(broken, fmt.Errorf("%s, %s: most checks were not decided in time; use an idle machine, or select fewer moments with ONLY", m.name, calls))
		}
	}
	if m.moves {
		judge("one other region", inOne, overdraftBound(pageLimit, m.regions))
	} else {
		judge("one region", inOne, 0)
	}
	judge("all regions", inAll, overdraftBound(pageLimit, m.regions))
	return rows, broken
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
