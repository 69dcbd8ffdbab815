package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

// How long usage may take to reach other regions, PostgreSQL, and PostgreSQL after a node's crash, each with a margin.
const (
	syncTime   = 7 * time.Second
	reportTime = 35 * time.Second
	sweepTime  = 3 * time.Minute
)

type scenario struct {
	name string
	play func(context.Context, *cluster)
}

// playScenarios runs the named scenarios, or all, each on a new cluster. A scenario
// starts when the one before is only waiting for its last reports.
func playScenarios(ctx context.Context, b binaries, names []string, out io.Writer) error {
	var known []string
	for _, s := range scenarios {
		known = append(known, s.name)
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return fmt.Errorf("unknown scenario %q; use steady, scale, or any of %v", name, known)
		}
	}
	fmt.Fprintln(out, "| Scenario | Limit | Admitted | Overspend | Allowed overspend | Exported |\n|---|--:|--:|--:|--:|--:|")
	failures := make([]error, len(scenarios))
	var clusters sync.WaitGroup
	for i, s := range scenarios {
		if len(names) > 0 && !slices.Contains(names, s.name) || ctx.Err() != nil {
			continue
		}
		playing, played := context.WithCancel(ctx)
		clusters.Go(func() {
			defer played()
			if err := withCluster(ctx, b, func(ctx context.Context, c *cluster) {
				s.play(ctx, c)
				played()
				c.judge(ctx, out)
			}); err != nil {
				failures[i] = fmt.Errorf("%s: %w", s.name, err)
			}
		})
		<-playing.Done()
	}
	clusters.Wait()
	return errors.Join(failures...)
}

// judge prints a row per customer. Each must have received its whole limit, and none may be billed too much.
func (c *cluster) judge(ctx context.Context, out io.Writer) {
	var err error
	sleep(ctx, reportTime)
	for _, u := range c.customers {
		admitted, exported := u.admitted.Load(), int64(0)
		billed := poll(ctx, sweepTime, func() bool {
			exported = u.exported(ctx)
			return exported >= admitted-u.maxUnbilled
		})
		if ctx.Err() != nil {
			return
		}
		fmt.Fprintf(out, "| %s | %d | %d | %d | %d | %d |\n", u.title, u.limit, admitted, max(0, admitted-u.limit), u.maxOverspend, exported)
		if admitted < u.limit || admitted > u.limit+u.maxOverspend {
			err = errors.Join(err, fmt.Errorf("%s: admitted %d, expected %d to %d", u.title, admitted, u.limit, u.limit+u.maxOverspend))
		}
		if !billed || exported > admitted {
			err = errors.Join(err, fmt.Errorf("%s: exported %d, expected %d to %d", u.title, exported, admitted-u.maxUnbilled, admitted))
		}
	}
	c.expect(err == nil, "%w\n%s=%d %s=%d", err, unknownOutcomes, c.count(ctx, unknownOutcomes), unconfirmed, c.count(ctx, unconfirmed))
}
