package driver

import (
	"maps"
	"slices"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
)

// worstWindow is the length in seconds of the window in which customers fare worst.
const worstWindow = 10

// outcome is a judged answer.
type outcome struct {
	chaos.Answer
	customer string
	// overdraft is the excess that overdrafts permit this customer: (N − 1) × C, or none.
	overdraft float64
	// outage is the excess that a lost Redis has permitted this customer so far.
	outage float64
	// late says that a hurried check ran into its deadline.
	late bool
}

// unexplained is the excess, less what overdrafts and a lost Redis permit.
func (o outcome) unexplained() float64 { return o.Excess - o.overdraft - o.outage }

func (o outcome) failed() bool        { return o.Err != nil }
func (o outcome) wrong() bool         { return o.Wrong }
func (o outcome) byFailureMode() bool { return o.Source == "failure-mode" }

// timeline holds outcomes by the second in which their checks were sent.
type timeline [][]outcome

func (t timeline) with(began time.Time, outcomes []outcome) timeline {
	for _, o := range outcomes {
		at := int(o.Sent.Sub(began).Seconds())
		t = append(t, make(timeline, max(0, at+1-len(t)))...)
		t[at] = append(t[at], o)
	}
	return t
}

// trace returns all answers of the customer who has the most offending ones from one second until
// before another. As in a tally, late checks do not count.
func (t timeline) trace(from, until int, offends func(outcome) bool) lab.Trace {
	answers := map[string][]lab.TracedAnswer{}
	for second, outcomes := range t {
		for _, o := range outcomes {
			counts := second >= from && second < until && !o.late
			traced := lab.TracedAnswer{Answer: o.Answer, To: regionNames[o.Region], Offends: counts && offends(o)}
			answers[o.customer] = append(answers[o.customer], traced)
		}
	}

	var traces []lab.Trace
	for _, name := range slices.Sorted(maps.Keys(answers)) {
		traces = append(traces, lab.Trace{Customer: name, Answers: answers[name]})
	}
	return lab.Worst(traces...)
}

// tally sums up a part of a timeline. Its Verdict leaves out late checks, which a gateway lets pass.
type tally struct {
	chaos.Verdict
	late int
	// unexplained is the worst excess, less what overdrafts and a lost Redis permit.
	unexplained float64
}

func (t timeline) count() (sum tally) {
	var answers []chaos.Answer
	for _, o := range slices.Concat(t...) {
		if o.late {
			sum.late++
			continue
		}
		answers = append(answers, o.Answer)
		sum.unexplained = max(sum.unexplained, o.unexplained())
	}
	sum.Verdict = chaos.Count(answers)
	return sum
}

func (t tally) percent(n int) float64 { return lab.Percent(n, t.Checks) }

// worst returns the highest percentage of wrong denials in any window, and the second at which that begins.
func (t timeline) worst() (percent float64, from int) {
	for at := range max(1, len(t)-worstWindow+1) {
		if v := t[at:min(len(t), at+worstWindow)].count(); v.percent(v.Wrong) > percent {
			percent, from = v.percent(v.Wrong), at
		}
	}
	return percent, from
}
