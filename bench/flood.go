package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"regexp"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/test/harness"
)

const (
	// A flood on so many connections must leave the limits exact. Of a larger one, under 1 % may pass.
	exactConnections = 1000
	manyConnections  = 4000
	floodTime        = 10 * time.Second
	allowedGuesses   = 5
)

// floodLimit is the policy that must stop the flood.
type floodLimit struct {
	fields           string
	burst, perSecond int
}

var (
	floodBucket  = floodLimit{`key: apiKey, limit: "60/min, burst 20", onStoreFailure: local`, 20, 1}
	floodAddress = floodLimit{`key: ip, limit: "60/min, burst 20", onStoreFailure: local`, 20, 1}
	floodLog     = floodLimit{`key: apiKey, algorithm: sliding-log, limit: 30/5min, onStoreFailure: local`, 30, 0}
	floodSlots   = floodLimit{`key: apiKey, algorithm: concurrency, limit: 30, lease: 5m, onStoreFailure: local`, 30, 0}
	floodQuota   = floodLimit{`key: apiKey, algorithm: quota, limit: 30, period: month, onStoreFailure: open`, 30, 0}
)

func (l floodLimit) policies() string {
	return `policies:
- { id: limit, match: { route: /items }, ` + l.fields + ` }
- { id: bill, match: { route: /items }, key: apiKey, algorithm: quota, limit: 1000000, period: month, onStoreFailure: open }
- { id: login, match: { route: /login }, key: ip, algorithm: sliding-log, limit: 5/15min, onStoreFailure: closed }
`
}

// flood is one row of the table.
type flood struct {
	name         string
	gateway      gateway
	connections  int
	inventedKeys bool
	limit        floodLimit
	topology     topology
	allRegions   bool // otherwise the gateway calls the first region only
	redisDead    bool
	smallNode    bool
}

func plainFlood(g gateway, connections int) flood {
	return flood{name: fmt.Sprint(g.name, ", ", connections), gateway: g, connections: connections, limit: floodBucket, topology: oneRegion(1)}
}

func floods() (all []flood) {
	threeRegions := topology{regions: 3, nodes: 1, shards: 1, roundTrip: usualRoundTrip}
	for _, connections := range []int{exactConnections, manyConnections} {
		for _, g := range gateways {
			all = append(all, plainFlood(g, connections))
		}
		vary := func(name string, change func(*flood)) {
			f := plainFlood(nginxGateway, connections)
			f.name += ", " + name
			change(&f)
			all = append(all, f)
		}
		vary("sliding log", func(f *flood) { f.limit = floodLog })
		vary("concurrency", func(f *flood) { f.limit = floodSlots })
		vary("open quota", func(f *flood) { f.limit = floodQuota })
		vary("invented API keys", func(f *flood) {
			f.inventedKeys = true
			f.limit = floodAddress
		})
		vary("four nodes", func(f *flood) { f.topology.nodes = 4 })
		vary("one of three regions", func(f *flood) { f.topology = threeRegions })
		vary("all of three regions", func(f *flood) {
			f.topology = threeRegions
			f.allRegions = true
		})
		vary("Redis dead", func(f *flood) { f.redisDead = true })
		vary("256 MiB", func(f *flood) { f.smallNode = true })
	}
	return all
}

type floodOptions struct {
	weir, loginApp string
	only           regexp.Regexp
	duration       time.Duration
}

func parseFloodOptions(args []string) (*floodOptions, error) {
	var o floodOptions
	flags := flag.NewFlagSet("flood.sh", flag.ContinueOnError)
	flags.StringVar(&o.weir, "weir", "bin/weir", "binary under test")
	flags.StringVar(&o.loginApp, "login-app", "bin/login", "binary of examples/login")
	flags.TextVar(&o.only, "only", regexp.MustCompile(""), "regular `expression` that selects rows by their first column")
	flags.DurationVar(&o.duration, "duration", floodTime, "length of each flood")
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	if flags.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q; select rows with -only", flags.Arg(0))
	}
	if o.duration < time.Second || o.duration > 30*time.Second {
		return nil, fmt.Errorf("-duration is %s; use 1s to 30s, in which the other customers stay within their limits", o.duration)
	}
	return &o, nil
}

// playFloods prints the tables of docs/chaos.md#floods. Each row has servers of its own.
func playFloods(ctx context.Context, out io.Writer, args []string) error {
	o, err := parseFloodOptions(args)
	if errors.Is(err, flag.ErrHelp) {
		return nil
	} else if err != nil {
		return err
	}
	selected := slices.DeleteFunc(floods(), func(f flood) bool { return !o.only.MatchString(f.name) })
	withLogin := o.only.MatchString(loginFloodName)
	if len(selected) == 0 && !withLogin {
		return fmt.Errorf("-only %q matches no row; docs/chaos.md#floods lists them", &o.only)
	}
	if len(selected) > 0 {
		fmt.Fprintln(out, "| gateway, connections | flood: sent | flood: reached the app | limit | guesses | honest: refused | honest: p99 (ms) | unbilled | scripts per check | node: peak RSS (MiB) |")
		fmt.Fprintln(out, "|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|")
	}
	var broken brokenBounds
	for _, f := range selected {
		if err := harness.WithGroup(ctx, func(group *harness.Group) error {
			r, err := f.play(ctx, group, o)
			if err == nil {
				f.report(out, r, &broken)
			}
			return err
		}); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
	}
	if withLogin {
		if err := harness.WithGroup(ctx, func(group *harness.Group) error { return playLoginFlood(ctx, out, group, o, &broken) }); err != nil {
			return fmt.Errorf("%s: %w", loginFloodName, err)
		}
	}
	return broken.report(out)
}

func (f flood) report(out io.Writer, r floodResult, broken *brokenBounds) {
	name := f.name
	if f.smallNode {
		name += " by " + r.memoryLimitedBy
		broken.unless(r.peakMiB <= smallNodeMiB, name, "the node grew to %d MiB", r.peakMiB)
	}
	limit := f.limit.burst + f.limit.perSecond*int(r.took.Seconds())
	fmt.Fprintf(out, "| %s | %d | %d | %d | %d | %d | %.0f | %d | %.3f | %d |\n",
		name, r.sent, r.passed, limit, r.guesses, r.refused(), r.honest.Took(99), r.unbilled, r.scripts/float64(r.checks), r.peakMiB)

	broken.unless(r.passed >= f.limit.burst, name, "only %d requests passed, of a burst of %d", r.passed, f.limit.burst)
	if f.connections > exactConnections {
		broken.unless(100*r.passed < r.sent, name, "%d of %d requests passed, which is 1 %% or more", r.passed, r.sent)
		return
	}
	guesses := allowedGuesses
	if f.redisDead {
		guesses = 0 // the policy is closed
	}
	broken.unless(10*r.passed <= 11*limit, name, "%d requests passed, over 10 %% beyond the limit of %d", r.passed, limit)
	broken.unless(r.guesses == guesses, name, "%d guesses passed instead of %d", r.guesses, guesses)
	broken.unless(r.refused() == 0, name, "%d honest requests were refused", r.refused())
	broken.unless(r.unbilled == 0, name, "the bill is off by %d", -r.unbilled)
}
