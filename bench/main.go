// Command bench measures Weir from outside, on real processes. The scripts
// beside it run it. It prints Markdown for docs/benchmarks.md and docs/chaos.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1) //nolint:forbidigo // this is main
	}
}

func run(ctx context.Context, args []string) error {
	switch {
	case len(args) == 1 && args[0] == "policies":
		policies(os.Stdout)
		return nil
	case len(args) >= 5 && args[0] == "keys":
		return keys(ctx, os.Stdout, args[1], args[2], args[3], args[4:])
	case len(args) >= 2 && args[0] == "moments":
		return momentDenials(ctx, os.Stdout, args[1], args[2:])
	case len(args) == 3 && args[0] == "greedy":
		return momentBounds(ctx, os.Stdout, args[1], args[2])
	case len(args) >= 2 && args[0] == "outages":
		return playOutages(ctx, os.Stdout, args[1:])
	case len(args) >= 1 && args[0] == "flood":
		return playFloods(ctx, os.Stdout, args[1:])
	case len(args) == 2 && args[0] == "node-loss":
		return playNodeLosses(ctx, os.Stdout, args[1])
	case len(args) == 2 && args[0] == "redis-deadline":
		return playRedisDeadline(ctx, os.Stdout, args[1])
	case len(args) >= 1 && args[0] == "compare-flood":
		return compareFlood(ctx, os.Stdout, args[1:])
	case len(args) == 4 && args[0] == "outage-cpu":
		return outageCosts(ctx, os.Stdout, args[1], args[2], args[3])
	case len(args) >= 4 && args[0] == "compare-outage":
		return compareOutage(ctx, os.Stdout, args[1], args[2], args[3:])
	case len(args) >= 9 && len(args)%3 == 0 && args[0] == "speed":
		return speed(ctx, os.Stdout, speedSetup{
			peer: args[1], peerPID: args[2], node: args[3], nodeGRPC: args[4], nodePID: args[5], redisPID: args[6], quotaGRPC: args[7], quotaPID: args[8],
		}, args[9:])
	case len(args) > 6 && args[0] == "compare":
		return compare(ctx, os.Stdout, args[1], args[2], args[3:6], args[6:])
	case len(args) == 3 && args[0] == "envoy":
		return throughEnvoy(ctx, os.Stdout, args[1], args[2])
	case len(args) == 2 && args[0] == "workers":
		return workers(ctx, os.Stdout, args[1])
	case len(args) == 7 && args[0] == "usage":
		return usageCosts(ctx, os.Stdout, args[1], args[2], args[3], args[4], args[5], args[6])
	case len(args) == 6 && args[0] == "homes":
		return homeCosts(ctx, os.Stdout, args[1], args[2], args[3], args[4], args[5])
	case len(args) == 3 && args[0] == "bare":
		return serveBare(ctx, args[1], args[2])
	case len(args) >= 5 && len(args)%2 == 1 && args[0] == "round-trip":
		return roundTrips(ctx, os.Stdout, args[1], args[2], args[3:])
	case len(args) == 4 && args[0] == "delay-redis":
		return delayRedis(ctx, args[1], args[2], args[3])
	case len(args) == 3 && args[0] == "delay":
		return delay(ctx, args[1], args[2])
	}
	return errors.New("run the scripts in bench/")
}
