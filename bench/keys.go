package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/chaos"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/test/harness"
)

// keys plays the lines of the named suites and prints a table for each. With a second binary, each line is played on both.
func keys(ctx context.Context, out io.Writer, regionCount, roundTrips, names string, binaries []string) error {
	count, err := strconv.Atoi(regionCount)
	if err != nil {
		return fmt.Errorf("REGIONS: %w", err)
	}
	trips, err := parseRoundTrips(roundTrips)
	if err != nil {
		return err
	}
	only, err := regexp.Compile(os.Getenv("ONLY"))
	if err != nil {
		return fmt.Errorf("ONLY: %w", err)
	}
	for name := range strings.SplitSeq(names, ",") {
		if _, known := suites[name]; !known {
			return fmt.Errorf("SUITES: there is no suite %q; write usual, later, roaming, remaining or distance", name)
		}
	}
	return withClusters(ctx, count, trips, binaries, nil, func(clusters []*keyBench) error {
		for name := range strings.SplitSeq(names, ",") {
			fmt.Fprintf(out, "\nSuite %s, %d regions, round trip %s:\n\n", name, count, roundTrips)
			if err := playSuite(ctx, out, clusters, name, only); err != nil {
				return err
			}
		}
		return nil
	})
}

// withClusters starts a cluster for each binary, and calls run while all of them are up.
func withClusters(ctx context.Context, regions int, roundTrips []time.Duration, binaries []string, up []*keyBench, run func([]*keyBench) error) error {
	if len(binaries) == 0 {
		return run(up)
	}
	return harness.WithGroup(ctx, func(group *harness.Group) error {
		var file bytes.Buffer
		policies(&file)
		b := &keyBench{roundTrips: roundTrips}
		if len(up) > 0 {
			b.label = " (" + filepath.Base(binaries[0]) + ")"
		}
		if err := b.startCluster(ctx, group, binaries[0], regions, &file); err != nil {
			return err
		}
		return withClusters(ctx, regions, roundTrips, binaries[1:], append(up, b), run)
	})
}

// keyBench is a cluster on which lines are played.
type keyBench struct {
	// label follows the name of each line.
	label      string
	status     weirv1connect.StatusServiceClient
	roundTrips []time.Duration
	calls      atomic.Int64 // between regions
	regions    [][]chaos.Node
}

func playSuite(ctx context.Context, out io.Writer, clusters []*keyBench, name string, only *regexp.Regexp) error {
	fmt.Fprintln(out, "| customer | checks | wrong denials (%) | waited (%) | p99 (ms) | calls per check | admitted (% of central) |")
	fmt.Fprintln(out, "|---|---|---|---|---|---|---|")
	notes := []string{""}
	for i, l := range suites[name].lines {
		if !only.MatchString(l.name) {
			continue
		}
		for _, b := range clusters {
			row, lineNotes, err := b.playLine(ctx, l, policyID(name, i), suites[name].uncounted)
			if err != nil {
				return fmt.Errorf("%s%s: %w", l.name, b.label, err)
			}
			fmt.Fprintf(out, "| %s%s | %s |\n", l.name, b.label, row)
			for _, note := range lineNotes {
				notes = append(notes, fmt.Sprintf("- %s%s: %s.", l.name, b.label, note))
			}
		}
	}
	fmt.Fprintln(out, strings.Join(notes, "\n"))
	return nil
}

func (b *keyBench) playLine(ctx context.Context, l line, policy string, uncounted time.Duration) (row string, notes []string, err error) {
	b.calls.Store(0)
	customers := l.play(ctx, b.regions, policy)
	calls := b.calls.Load()
	moves, err := b.moves(ctx, policy)
	if err != nil {
		return "", nil, err
	}
	var played, answers []chaos.Answer
	var beyond float64
	for _, c := range customers {
		excess := chaos.Judge(l.Limit, c.answers, moves...).Excess
		if c.calledSeveralRegions() && overdrafts(c.answers) > 0 {
			excess -= overdraftBound(l.Limit, len(b.regions))
		}
		beyond = max(beyond, excess)
		first := slices.MinFunc(c.answers, func(a, b chaos.Answer) int { return a.Sent.Compare(b.Sent) }).Sent
		played = append(played, c.answers...)
		answers = append(answers, slices.DeleteFunc(slices.Clone(c.answers), func(a chaos.Answer) bool { return a.Sent.Sub(first) < uncounted })...)
	}
	v := chaos.Count(answers)
	if _, mayTimeOut := l.traffic.(impatient); v.Err != nil && !mayTimeOut {
		return "", nil, v.Err
	}
	waited := slices.DeleteFunc(answers, func(a chaos.Answer) bool { return a.Done.Sub(a.Sent) < slices.Min(b.roundTrips) })
	percent := func(n int) float64 { return 100 * float64(n) / float64(v.Checks) }
	row = fmt.Sprintf("%d | %.2f | %.1f | %.0f | %.2f | %.1f", v.Checks, percent(v.Wrong), percent(len(waited)), v.Took(99),
		float64(calls)/float64(len(played)), 100*float64(v.Allowed)/float64(v.Central))
	notes = exceptions(&v, beyond)
	if note := l.note(customers); note != "" {
		notes = append(notes, note)
	}
	return row, notes, nil
}

// exceptions lists those figures of a line that should be zero and are not.
func exceptions(v *chaos.Verdict, beyondBound float64) (notes []string) {
	if v.Failed > 0 {
		notes = append(notes, fmt.Sprintf("%d timed out", v.Failed))
	}
	if v.FailureMode > 0 {
		notes = append(notes, fmt.Sprintf("the failure mode decided %d", v.FailureMode))
	}
	if beyondBound > 0 {
		notes = append(notes, fmt.Sprintf("**%.3g tokens were admitted beyond the bound**", beyondBound))
	}
	return notes
}

// moves returns when the shares of a policy last moved.
func (b *keyBench) moves(ctx context.Context, policy string) (times []time.Time, err error) {
	s, err := b.status.Status(ctx, &weirv1.StatusRequest{})
	for _, p := range s.GetPolicies() {
		if p.GetPolicy() == policy && p.GetMoved() != nil {
			times = append(times, p.GetMoved().AsTime())
		}
	}
	return times, err
}

// note returns the figure that only this kind of line has.
func (l line) note(customers []customer) string {
	if l.keyless() {
		others := chaos.Count(slices.DeleteFunc(customers[0].answers, func(a chaos.Answer) bool { return a.Region == 0 }))
		return fmt.Sprintf("%.1f %% of the other regions' requests were admitted", 100*float64(others.Allowed)/float64(others.Checks))
	}
	s, _ := l.traffic.(sessions)
	if !s.sequential {
		return ""
	}
	var errs []float64
	var times []time.Duration
	for _, c := range customers {
		errs, times = append(errs, c.remainingError(l.Limit)), append(times, c.answers[s.checks-1].Done.Sub(c.answers[0].Sent))
	}
	if slices.Sort(times); s.gap == 0 {
		return fmt.Sprintf("the series took %d ms at p50 and %d ms at most", times[len(times)/2].Milliseconds(), slices.Max(times).Milliseconds())
	}
	return fmt.Sprintf("the largest error of `remaining` was %.1f", slices.Max(errs))
}
