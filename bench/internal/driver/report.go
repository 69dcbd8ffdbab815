package driver

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/weirhq/weir/bench/internal/lab"
)

// result is a row of the summary. A script reports a broken bound as a result that has only Scenario and Broken.
type result struct {
	Scenario, Worst                         string
	Broken                                  bool
	Failed, Wrong, FailureMode, Excess, P99 float64
}

// include keeps the worse of each figure.
func (r *result) include(v tally) {
	r.Failed = max(r.Failed, v.percent(v.Failed))
	r.Wrong = max(r.Wrong, v.percent(v.Wrong))
	r.FailureMode = max(r.FailureMode, v.percent(v.FailureMode))
	r.Excess = max(r.Excess, v.Excess)
	r.P99 = max(r.P99, v.Took(99))
}

// Summary prints the first table of docs/chaos.md from the results on its input.
func Summary(t *lab.Trial, f *lab.Flags) {
	f.Parse()
	var names []string
	figures := map[string][]any{}
	marks := map[string]string{}
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var r result
		t.Must(input.Decode(&r))
		if !slices.Contains(names, r.Scenario) {
			names = append(names, r.Scenario)
		}
		if r.Broken {
			marks[r.Scenario] = " (**broke its bound**)"
		} else {
			figures[r.Scenario] = []any{100 - r.Failed, r.Wrong, r.Worst, r.FailureMode, r.Excess, r.P99}
		}
	}
	row := t.Table("scenario", "answered (%)|%.2f", "wrong denials (%)|%.2f", "worst 10 s (%)|%s", "failure mode (%)|%.2f", "tokens beyond a limit|%.1f", "p99 (ms)|%.0f")
	for _, name := range names {
		row(append([]any{name + marks[name]}, figures[name]...)...)
	}
}

// reporter prints a scenario, and holds it to its bounds.
type reporter struct {
	*lab.Trial
	title      string
	answerAll  bool
	worstBound float64
}

func (r reporter) report(phases []phase, seconds timeline, lines []line, byLine []timeline) {
	all := r.phases(phases, seconds)
	chart(r.Out, phases, seconds)
	worst, lasting := r.lines(lines, byLine)
	all.Worst = worst
	for _, row := range append([]result{all}, lasting...) {
		r.Must(json.NewEncoder(os.Stdout).Encode(row))
	}
}

// phases prints a row for each, and returns the worst of their figures.
func (r reporter) phases(phases []phase, seconds timeline) result {
	row := r.Table("start (s)|%d", "phase", "checks|%d", "answered (%)|%.2f", "wrong denials (%)|%.2f", "failure mode (%)|%.2f", "tokens beyond a limit|%.1f",
		"beyond overdrafts and outages|%.1f", "allowed|%g", "p99 (ms)|%.1f", "recovered (s)|%d", "allowed (s)|%s")
	worst := result{Scenario: r.title}
	for i, p := range phases {
		end := len(seconds)
		if i+1 < len(phases) {
			end = phases[i+1].began
		}
		all := seconds[p.began:end].count()
		r.Expect(all.Checks > 0, "phase %q has no checks; let it last a second or more", p.name)
		worst.include(all)
		steady := 0
		for n, second := range seconds[p.began:end] {
			// Calm is when nothing was lost or granted twice, and hardly a check denied wrongly.
			if v := (timeline{second}).count(); v.Failed > 0 || v.unexplained >= 1 || v.Wrong*20 > v.Checks {
				steady = n + 1
			}
		}
		promised := "-"
		if p.steady > 0 {
			promised = strconv.Itoa(p.steady)
		}
		percent := all.percent
		row(p.began, p.name, all.Checks,
			percent(all.Checks-all.Failed), percent(all.Wrong), percent(all.FailureMode), all.Excess, all.unexplained, p.excess, all.Took(99), steady, promised)

		failed := seconds.trace(p.began, end, outcome.failed)
		wrong := seconds.trace(p.began, end, outcome.wrong)
		beyond := seconds.trace(p.began, end, func(o outcome) bool { return o.unexplained() > p.excess })
		r.BoundFor(failed, all.Failed == 0 || !r.answerAll, p.name, "%d checks failed: %v", all.Failed, all.Err)
		r.BoundFor(wrong, percent(all.Wrong) < p.wrong, p.name, "%g %% or more of the checks were denied wrongly", p.wrong)
		r.BoundFor(failed, all.Failed*10_000 <= all.Checks, p.name, "under 99.99 %% of the checks were answered")
		r.BoundFor(beyond, all.unexplained <= p.excess, p.name, "over %g tokens were admitted beyond a limit", p.excess)
		if p.steady > 0 {
			late := seconds[min(end, p.began+p.steady):end].count()
			fellBack := seconds.trace(p.began+p.steady, end, outcome.byFailureMode)
			r.BoundFor(fellBack, late.FailureMode*100 <= late.Checks, p.name, "the failure mode still decided over 1 %% of the checks after %d s", p.steady)

			calm := p.began + steady
			lastHit := seconds.trace(calm-1, calm, func(o outcome) bool { return o.failed() || o.wrong() || o.unexplained() >= 1 })
			r.BoundFor(lastHit, steady <= p.steady, p.name, "recovery took over %d s", p.steady)
		}
	}
	return worst
}

func chart(out io.Writer, phases []phase, seconds timeline) {
	fmt.Fprintln(out, "\n```")
	each := len(seconds)/100 + 1
	draw := func(name string, part func(tally) float64) {
		fmt.Fprintf(out, "%-16s", name)
		for some := range slices.Chunk(seconds, each) {
			bars := []rune("·▁▂▃▄▅▆▇█")
			fmt.Fprint(out, string(bars[int(math.Ceil(min(1, part(some.count()))*8))]))
		}
		fmt.Fprintln(out)
	}
	draw("no answer", func(v tally) float64 { return v.percent(v.Failed) / 100 })
	draw("denied wrongly", func(v tally) float64 { return v.percent(v.Wrong) / 100 })
	draw("failure mode", func(v tally) float64 { return v.percent(v.FailureMode) / 100 })
	draw("beyond a limit", func(v tally) float64 { return v.Excess / 20 })
	ruler := []rune(strings.Repeat(" ", len(seconds)/each+2))
	for _, p := range phases {
		ruler[p.began/each] = '|'
	}
	fmt.Fprintf(out, "%-16s%s%d s each\n```\n", "", string(ruler), each)
}

// lines prints each kind of customer by itself, since an average over all hides those whom a fault hits.
// It returns the worst 10 s of customers within a bucket of their own, and the results of the lasting lines.
func (r reporter) lines(lines []line, timelines []timeline) (worstCell string, lasting []result) {
	row := r.Table("customers", "checks|%d", "past the deadline|%d", "answered (%)|%.2f", "wrong denials (%)|%.2f", "worst 10 s (%)|%.1f", "from (s)|%d",
		"failure mode (%)|%.2f", "tokens beyond a limit|%.1f", "p99 (ms)|%.0f")
	var affected float64
	var hardestHit lab.Trace
	var inTime, late int
	for i, answers := range timelines {
		l := lines[i]
		v := answers.count()
		if l.hurried {
			inTime += v.Checks
			late += v.late
		}
		if v.Checks == 0 {
			row(l.name, v.late, v.late)
			continue
		}
		worst, from := answers.worst()
		row(l.name, v.Checks+v.late, v.late,
			v.percent(v.Checks-v.Failed), v.percent(v.Wrong), worst, from, v.percent(v.FailureMode), v.Excess, v.Took(99))
		if l.lasting {
			own := result{Scenario: r.title + ": " + l.name, Worst: fmt.Sprintf("%.1f", worst)}
			own.include(v)
			lasting = append(lasting, own)
		}
		if (l.policy == api || l.policy == page) && worst > affected {
			affected = worst
			hardestHit = answers.trace(from, from+worstWindow, outcome.wrong)
		}
	}
	worstCell = fmt.Sprintf("%.1f", affected)
	if late > inTime {
		worstCell += " (most bursts timed out)"
	}
	r.Printf("\nWorst 10 s of customers within a bucket of their own (%%): %s\n", worstCell)
	r.BoundFor(hardestHit, affected < r.worstBound, "worst 10 s", "%.1f %% of the checks were denied wrongly; expected less than %g %%", affected, r.worstBound)
	return worstCell, lasting
}
