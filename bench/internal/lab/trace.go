package lab

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/weirhq/weir/chaos"
)

// A long trace is cut to tracedAnswers, of which tracedAfter start at the first offending one.
const (
	tracedAnswers = 100
	tracedAfter   = 25
)

// Trace is the answers of one customer, which explain a broken bound.
type Trace struct {
	Customer string
	Answers  []TracedAnswer
}

// TracedAnswer is one line of a Trace.
type TracedAnswer struct {
	chaos.Answer
	// To names the region or node that was called, if the customer has a choice.
	To string
	// Offends says that the answer counts against the bound.
	Offends bool
}

// Customers are the answers of some customers of one kind.
type Customers struct {
	Kind    string
	Answers [][]chaos.Answer
	// Place, if set, names the Region of an answer.
	Place func(region int) string
}

// Trace returns that of the customer with the most offending answers.
func (c Customers) Trace(offends func(chaos.Answer) bool) Trace {
	traces := make([]Trace, len(c.Answers))
	for i, answers := range c.Answers {
		traces[i].Customer = c.Kind
		if len(c.Answers) > 1 {
			traces[i].Customer = fmt.Sprint(c.Kind, "-", i)
		}

		for _, a := range answers {
			traced := TracedAnswer{Answer: a, Offends: offends(a)}
			if c.Place != nil {
				traced.To = c.Place(a.Region)
			}
			traces[i].Answers = append(traces[i].Answers, traced)
		}
	}
	return Worst(traces...)
}

// Refused selects denials and failed calls.
func Refused(a chaos.Answer) bool { return !a.Allowed }

// Failed selects the calls that got no answer.
func Failed(a chaos.Answer) bool { return a.Err != nil }

// Worst returns the first of the traces that have the most offending answers.
func Worst(traces ...Trace) Trace {
	if len(traces) == 0 {
		return Trace{}
	}
	return slices.MaxFunc(traces, func(a, b Trace) int { return cmp.Compare(a.offences(), b.offences()) })
}

func (t Trace) offences() (n int) {
	for _, a := range t.Answers {
		if a.Offends {
			n++
		}
	}
	return n
}

// String lists the answers that lead to the first offending one, or else the last ones.
// It gives the time of day, as the servers' logs do.
func (t Trace) String() string {
	answers := slices.Clone(t.Answers)
	slices.SortStableFunc(answers, func(a, b TracedAnswer) int { return a.Sent.Compare(b.Sent) })

	end := len(answers)
	if first := slices.IndexFunc(answers, func(a TracedAnswer) bool { return a.Offends }); first >= 0 {
		end = min(end, max(tracedAnswers, first+tracedAfter))
	}
	start := max(0, end-tracedAnswers)

	var text strings.Builder
	fmt.Fprintf(&text, "Customer %s, answers %d to %d of %d. A ! marks the %d that count against the bound.\n",
		t.Customer, start+1, end, len(answers), t.offences())

	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\tsent\ttook (ms)\tto\tanswer\tsource")
	for _, a := range answers[start:end] {
		fmt.Fprintln(table, a.cells())
	}
	_ = table.Flush() // a strings.Builder does not fail
	return text.String()
}

func (a TracedAnswer) cells() string {
	mark := ""
	if a.Offends {
		mark = "!"
	}

	result := "denied\t" + a.Source
	switch {
	case a.Err != nil:
		result = "failed\t" + a.Err.Error()
	case a.Allowed:
		result = "admitted\t" + a.Source
	}

	took := 1000 * a.Done.Sub(a.Sent).Seconds()
	return fmt.Sprintf("%s\t%s\t%.1f\t%s\t%s", mark, a.Sent.Format("15:04:05.000"), took, cmp.Or(a.To, "-"), result)
}
