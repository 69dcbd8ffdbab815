package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
)

// currentBuild is the file name of the build that must keep the bounds. Others are only shown beside it.
const currentBuild = "current"

// playOutages prints a row for each outage, build and policy.
func playOutages(t *lab.Trial, f *lab.Flags) {
	selects := f.Only()
	builds := f.Strings("builds", "binaries; the one named "+currentBuild+" must keep the bounds")
	f.Parse("builds")
	table := t.Table("outage", "policy", "pages denied (%)|%.1f", "steady denied (%)|%.1f", "denied in other regions (%)|%.1f", "no answer (%)|%.1f",
		"persistent: tokens beyond the limit|%.0f", "bound|%.0f", "bursting: admitted|%.0f", "bound|%.0f")
	for _, o := range slices.DeleteFunc(slices.Clone(outages), func(o outage) bool { return !selects(o.name) }) {
		rows := make([][][]any, len(o.policies))
		for _, weir := range *builds {
			t.Run(o.name, func(t *lab.Trial) {
				for i, answers := range o.play(t, weir) {
					rows[i] = append(rows[i], o.row(t, filepath.Base(weir), o.policies[i], answers))
				}
			})
		}
		table.Rows(rows...)
	}
}

// row returns the cells of one build and policy, and holds the current build to the bounds.
func (o outage) row(t *lab.Trial, build string, p regionPolicy, answers outageAnswers) []any {
	name := o.name
	cells, problems := o.judge(p, answers)
	if build != currentBuild {
		name += " (" + build + ")"
	} else if len(problems) > 0 {
		name += " (**broke its bound**)"
		for _, problem := range problems {
			t.BoundFor(problem.trace, false, o.name+", "+p.name, "%s", problem.text)
		}
	}
	return append([]any{name, p.name}, cells...)
}

// outageProblem is a broken bound.
type outageProblem struct {
	text  string
	trace lab.Trace
}

// traceByNode traces customers who choose their node, as eachNode lets them.
func traceByNode(kind string, offends func(chaos.Answer) bool, customers ...[]chaos.Answer) lab.Trace {
	place := func(node int) string { return fmt.Sprint("node ", node+1) }
	return lab.Customers{Kind: kind, Answers: customers, Place: place}.Trace(offends)
}

// judge returns the cells of a row, and what they break.
func (o outage) judge(p regionPolicy, a outageAnswers) (cells []any, problems []outageProblem) {
	expect := func(trace lab.Trace, holds bool, format string, args ...any) {
		if !holds {
			problems = append(problems, outageProblem{fmt.Sprintf(format, args...), trace})
		}
	}
	denied := func(kind string, customers [][]chaos.Answer) any {
		if len(customers) == 0 {
			return "-"
		}
		all := slices.Concat(customers...)
		checks := len(all)
		denials := slices.DeleteFunc(all, func(c chaos.Answer) bool { return c.Allowed || c.Err != nil })
		if len(denials) > 0 {
			first := slices.MinFunc(denials, func(a, b chaos.Answer) int { return a.Sent.Compare(b.Sent) })
			trace := traceByNode(kind, func(c chaos.Answer) bool { return !c.Allowed && c.Err == nil }, customers...)
			expect(trace, false, "%d of %d checks of %s were denied; the first came %.1f s into the fault, took %d ms and has the source %s",
				len(denials), checks, kind, first.Sent.Sub(a.began).Seconds(), first.Done.Sub(first.Sent).Milliseconds(), first.Source)
		}
		return lab.Percent(len(denials), checks)
	}
	honest := chaos.Count(slices.Concat(slices.Concat(a.pages, a.steady, a.elsewhere)...))
	mayTimeOut := 0
	if o.hurried {
		mayTimeOut = honest.Checks / 20
	}
	unanswered := lab.Worst(traceByNode("pages", lab.Failed, a.pages...), traceByNode("steady", lab.Failed, a.steady...),
		traceByNode("elsewhere", lab.Failed, a.elsewhere...))
	expect(unanswered, honest.Failed <= mayTimeOut, "%d of %d checks got no answer: %v", honest.Failed, honest.Checks, honest.Err)
	cells = []any{denied("pages", a.pages), denied("steady customers", a.steady), denied("other regions", a.elsewhere), lab.Percent(honest.Failed, honest.Checks)}

	// worst adds the figure and the bound of the customer who comes nearest to theirs.
	worst := func(kind string, customers [][]chaos.Answer, measure func([]chaos.Answer) (got, bound float64)) {
		nearest := customers[0]
		got, bound := measure(nearest)
		for _, answers := range customers[1:] {
			if g, b := measure(answers); g-b > got-bound {
				nearest = answers
				got, bound = g, b
			}
		}
		trace := traceByNode(kind, func(c chaos.Answer) bool { return c.Allowed && c.Source != "store" }, nearest)
		expect(trace, got <= bound, "a %s customer got %.1f tokens, and the bound is %.1f", kind, got, bound)
		cells = append(cells, got, bound)
		reached := chaos.Count(slices.Concat(customers...)).FailureMode > 0
		expect(trace, reached || o.stutters, "the failure mode decided no check of a %s customer, so the fault missed them", kind)
	}
	worst("persistent", a.persistent, func(answers []chaos.Answer) (got, bound float64) {
		return excess(p.Limit, answers), o.excessBound(p, o.otherStutters(a, answers))
	})
	worst("bursting", a.bursting, func(answers []chaos.Answer) (got, bound float64) {
		return float64(chaos.Count(answers).Allowed), o.burstBound(p, answers)
	})
	return cells, problems
}

// excess is the most that any time admitted beyond the limit, the failure mode's admissions included.
func excess(l chaos.Limit, answers []chaos.Answer) float64 {
	answers = slices.Clone(answers)
	for i := range answers {
		answers[i].Source = ""
	}
	return chaos.Judge(l, answers).Excess
}

// limitWithin is what a limit admits in a time that is shorter than a log's window.
func limitWithin(l chaos.Limit, d time.Duration) float64 { return l.Capacity + l.Refill*d.Seconds() }

// excessBound is what docs/design/bounds.md allows beyond the limit, for a customer who sends no burst over several nodes.
// Each check that another stutter has admitted raises it, up to the limit once more in each region.
func (o outage) excessBound(p regionPolicy, otherStutters float64) float64 {
	if p == closedPolicy {
		return 0
	}
	overdrafts := overdraftBound(p.Limit, o.Regions)
	bound := 2 * p.Capacity // when the outage begins, and when it ends
	if o.stutters || o.Regions > 1 {
		bound = limitWithin(p.Limit, outageTime) + overdrafts
	}
	if o.Regions > 1 { // the region's share starts full in its nodes' memory, and again in its Redis
		bound += 2 * p.Capacity / float64(o.Regions)
	}
	ceiling := float64(o.Regions)*limitWithin(p.Limit, outageTime+2*outageMargin) + overdrafts
	return max(bound, min(bound+otherStutters, ceiling))
}

// otherStutters counts what the failure mode has admitted outside the fault's time or region.
// There, a Redis that waited for a core has missed the store deadline.
func (o outage) otherStutters(a outageAnswers, answers []chaos.Answer) (admitted float64) {
	for _, c := range answers {
		node := c.Region // see eachNode
		outside := node >= o.Nodes || c.Done.Before(a.began) || c.Sent.After(a.ended.Add(time.Second))
		if outside && c.Allowed && c.Source == "failure-mode" {
			admitted += c.Cost
		}
	}
	return admitted
}

// burstBound is what a customer may get in all, who begins with a burst over the nodes and then goes on.
// Redis stutters for a customer whose checks it shares with the failure mode, as a healthy shard can under a burst.
func (o outage) burstBound(p regionPolicy, answers []chaos.Answer) float64 {
	limit := limitWithin(p.Limit, answers[len(answers)-1].Done.Sub(answers[0].Sent)+time.Second)
	burst := float64(o.Nodes) * p.Capacity
	admittedBy := func(source string) bool {
		return slices.ContainsFunc(answers, func(c chaos.Answer) bool { return c.Allowed && c.Source == source })
	}
	stutters := admittedBy("store") && admittedBy("failure-mode")
	switch {
	case p == closedPolicy:
		return limit
	case stutters:
		return 2*limit + burst
	}
	return max(limit, burst) // the refill pays for the burst first
}
