package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/internal/model/source"
)

// setup is one of the installations that play each moment.
type setup struct {
	name, weir string
	layout
}

// momentDenials prints how customers within their limit fare in each moment.
// Each baseline is "apart", for regions that are not joined, or the path of another build.
func momentDenials(ctx context.Context, out io.Writer, weir string, baselines []string) error {
	selected, err := selectedMoments()
	if err != nil {
		return err
	}
	setups := []setup{{"this version", weir, layout{joined: true}}}
	for _, b := range baselines {
		if b == "apart" {
			setups = append(setups, setup{"not joined", weir, layout{}})
		} else {
			setups = append(setups, setup{filepath.Base(b), b, layout{joined: true}})
		}
	}
	fmt.Fprintln(out, "| moment | checks | denied (%) | no answer (%) | overdrafts (%) | p99 (ms) | scripts per check |")
	fmt.Fprintln(out, "|---|--:|--:|--:|--:|--:|--:|")
	for _, batch := range batches(selected) {
		rows := make([]string, len(batch))
		for _, s := range setups {
			var label string
			if len(setups) > 1 {
				label = " (" + s.name + ")"
			}
			err := sideBySide(ctx, s.weir, s.layout, batch, func(ctx context.Context, i int, w momentWorld) error {
				cells, err := batch[i].denials(ctx, w)
				rows[i] += fmt.Sprintf("| %s%s | %s |\n", batch[i].name, label, cells)
				return err
			})
			if err != nil {
				return fmt.Errorf("%s: %w", s.name, err)
			}
		}
		for _, row := range rows {
			fmt.Fprint(out, row)
		}
	}
	return nil
}

// batches groups the moves, which are long and light. The other moments have the cores to themselves.
func batches(some []moment) (all [][]moment) {
	for i, m := range some {
		if i == 0 || !m.moves || !some[i-1].moves {
			all = append(all, nil)
		}
		all[len(all)-1] = append(all[len(all)-1], m)
	}
	return all
}

// denials plays the moment. Its scripts include the work that follows the answers, but not those that idle nodes run.
func (m moment) denials(ctx context.Context, w momentWorld) (cells string, err error) {
	w.stores = w.stores[m.firstLive():]
	idle, err := w.idle(ctx, 4*time.Second)
	if err != nil {
		return "", err
	}
	m.prepare(ctx, w, "calm", m.customers)
	nodes := w.nodes
	if m.hurried {
		nodes = withDeadlines(nodes)
	}
	m.begin(ctx, w)
	before, first := w.consumed(ctx)
	answers := slices.Concat(playSchedules(ctx, nodes, "calm", m.withinLimit())...)
	pause(ctx, 2*time.Second)
	after, second := w.consumed(ctx)
	used := after.since(before)
	used = used.since(idle.times(used.seconds / idle.seconds))

	v := chaos.Count(answers)
	if v.Failed == v.Checks {
		return "", fmt.Errorf("%s: no check was answered: %w", m.name, v.Err)
	}
	logDenials(m.name, answers)
	percent := func(n int) float64 { return 100 * float64(n) / float64(v.Checks) }
	return fmt.Sprintf("%d | %.2f | %.2f | %.1f | %.1f | %.2f", v.Checks, percent(v.Checks-v.Allowed-v.Failed), percent(v.Failed),
		percent(overdrafts(answers)), v.Took(99), used.scripts/float64(v.Checks)), errors.Join(first, second)
}

func logDenials(moment string, answers []chaos.Answer) {
	bySource := map[string]int{}
	for _, a := range answers {
		if !a.Allowed && a.Err == nil {
			bySource[a.Source]++
		}
	}
	if len(bySource) > 0 {
		slog.Info("checks were denied", "moment", moment, "sources", bySource)
	}
}

func overdrafts(answers []chaos.Answer) (n int) {
	for _, a := range answers {
		if a.Source == source.Overdraft {
			n++
		}
	}
	return n
}
