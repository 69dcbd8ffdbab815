package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"math"

	"github.com/spf13/pflag"

	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/internal/tools/sizing"
	"github.com/weirhq/weir/quota"
)

const (
	spare = 4. / 3 // what to have for each unit of the expected load: peaks come, and nodes fail
	cores = 4      // of the nodes to recommend
	// bytesPerBucket is what TestKeysLeaveNoTraceInANode finds with a million keys, and bytesPerRecord what
	// `chaos/quota.sh scale` finds with a million records in three regions.
	bytesPerBucket, bytesPerRecord = 201, 376
	// bytesPerHomeCopy is a bucket that is away from its learned home, which BenchmarkHomeMemory measures. The home is smaller.
	bytesPerHomeCopy = 310
	// defaultLedgerRows keeps four cores of PostgreSQL half busy, at the 80 µs that a row costs them in bench/usage.sh.
	defaultLedgerRows = 25_000
	// reportTime is the most by which a report follows its usage while PostgreSQL keeps up, in seconds.
	reportTime = 5
)

// expectation is the load to size for.
type expectation struct {
	sizing.Load
	files, request []string
	// shardScripts replaces the measured scripts a second of a Redis shard, unless it is 0.
	shardScripts float64
	ledgerRows   float64
	// work is that of the benchmark's own checks, unless sample has replaced it.
	work sizing.Work
}

func (e *expectation) register(f *pflag.FlagSet) {
	f.Float64Var(&e.ChecksPerSecond, "checks-per-second", 1e6, "expected load of all regions, for the sizing")
	f.Float64Var(&e.Customers, "keys", 10e6, "expected number of active subjects, such as customers, for the sizing")
	f.IntVar(&e.Regions, "regions", 1, "number of regions that share the load, for the sizing")
	f.Float64Var(&e.shardScripts, "shard-scripts-per-second", 0, "scripts of one token bucket that a Redis shard runs, for the sizing (default: as measured)")
	f.Float64Var(&e.ledgerRows, "postgres-rows-per-second", defaultLedgerRows, "usage records that PostgreSQL can write, for the sizing")
	f.StringArrayVar(&e.files, "sizing-policies", nil, "size for the policies in this file or directory instead of one token bucket; may be repeated")
	f.StringArrayVar(&e.request, "request", nil, "NAME=VALUE of a typical check, which selects among --sizing-policies; may be repeated")
}

// sample finds out how much work a check causes, if that is more than one script.
func (e *expectation) sample(ctx context.Context, c *cli) (err error) {
	if e.Request, err = pairs(e.request); err != nil {
		return fmt.Errorf("--request: %w", err)
	}
	switch {
	case !(e.shardScripts >= 0 && e.shardScripts <= 1e12):
		err = fmt.Errorf("%w: --shard-scripts-per-second: must be from 0 to 1e12", quota.ErrInvalid)
	case !(e.ledgerRows >= 1 && e.ledgerRows <= 1e12):
		err = fmt.Errorf("%w: --postgres-rows-per-second: must be from 1 to 1e12", quota.ErrInvalid)
	case len(e.files) > 0:
		e.Policies, err = c.readPolicies(e.files)
	case len(e.request) > 0:
		err = fmt.Errorf("%w: --request selects policies; name their file with --sizing-policies", quota.ErrInvalid)
	default:
		e.Policies, err = quota.Parse([]byte(benchPolicy))
	}
	if err := cmp.Or(err, e.Validate()); err != nil {
		return exitError{misuse, err}
	}
	if e.work = (sizing.Work{Checks: sizing.Cost{RedisTime: 1}, RateLimits: 1}); len(e.files) > 0 || e.Regions > 1 {
		fmt.Fprintf(c.err, "Playing a sample of the expected load in this process, for about %s.\n", sizing.SampleTime)
		defer slog.SetLogLoggerLevel(slog.SetLogLoggerLevel(slog.LevelWarn)) // its busiest customers are denied all the time
		e.work, err = sizing.Sample(ctx, &e.Load)
	}
	return err
}

// print writes what each region needs. perCore and perShard are the measured checks a second, each of which is one script.
func (e *expectation) print(out io.Writer, perCore, perShard float64) {
	w, regions, perShard := &e.work, float64(e.Regions), cmp.Or(e.shardScripts, perShard)
	checks := e.ChecksPerSecond * spare / regions
	// PostgreSQL sets the pace of reports. Beyond it, records wait in the nodes, and at worst all of them do.
	rows, cost, waiting := checks*regions*w.Rows, w.Total(1), 0.0
	if rows > e.ledgerRows {
		rows, cost, waiting = e.ledgerRows, w.Total(e.ledgerRows/rows), e.Customers*float64(w.Meters)
	}
	// Each script that follows a check counts as another check.
	nodeWork := 1 + cost.LaterScripts
	nodes, nodeBasis := math.Ceil(checks*nodeWork/perCore/cores), fmt.Sprintf("%.0f checks/s per core%s", perCore, times(nodeWork))
	if holders := math.Ceil(waiting / regions / report.MaxQueued); holders > nodes {
		nodes, nodeBasis = holders, fmt.Sprintf("%d records per node wait for PostgreSQL", report.MaxQueued)
	}
	shards := max(1, math.Ceil(checks*cost.RedisTime/perShard))
	// Every region holds a copy of each quota record.
	perSubject := float64(w.RateLimits*bytesPerBucket)/regions + float64(w.Meters*bytesPerRecord)

	where := "on"
	if e.Regions > 1 {
		where = fmt.Sprintf("in %d regions, per region, on", e.Regions)
	}
	fmt.Fprintf(out, "\nSizing for %.0f checks/s %s %.0f subjects, with a third more throughput as headroom:\n\n| resource | needed | basis |\n|---|---|---|\n", e.ChecksPerSecond, where, e.Customers)
	fmt.Fprintf(out, "| nodes with %d cores | %.0f | %s |\n", cores, nodes, nodeBasis)
	fmt.Fprintf(out, "| Redis shards, each with a replica | %.0f | %.0f calls/s per shard%s |\n", shards, perShard, times(cost.RedisTime))
	fmt.Fprintf(out, "| memory per shard | %.0f MB | %.0f bytes per subject |\n", math.Ceil(e.Customers*perSubject/shards/1e6), perSubject)
	if e.Regions > 1 && w.RateLimits > 0 { // every region then holds a copy
		perSubject := float64(w.RateLimits*bytesPerHomeCopy + w.Meters*bytesPerRecord)
		fmt.Fprintf(out, "| the same, if every bucket has a learned home | %.0f MB | %.0f bytes per subject |\n", math.Ceil(e.Customers*perSubject/shards/1e6), perSubject)
	}
	if e.Regions > 1 {
		fmt.Fprintf(out, "| traffic to other regions | %.0f Mbit/s | %.0f bytes per check |\n", math.Ceil(checks*cost.Bytes*8/1e6), cost.Bytes)
	}
	if w.Meters > 0 {
		fmt.Fprintf(out, "| writes to one PostgreSQL, from all regions | %.0f rows/s | %.2f rows per check, and at most %.0f rows/s |\n", rows, w.Rows, e.ledgerRows)
		fmt.Fprintf(out, "| longest report lag | %.0f s | %.0f records wait for PostgreSQL |\n", reportTime+math.Ceil(waiting/e.ledgerRows), waiting)
	}
}

func times(work float64) string {
	if work == 1 {
		return ""
	}
	return fmt.Sprintf(", and %.2f times that work per check", work)
}
