package main

import (
	"context"
	"flag"
	"fmt"
	"io"

	"github.com/weirhq/weir/internal/test/harness"
)

// compareFlood floods a running limiter through the shipped envoy.yaml, and prints one row.
// The arguments after the flags are the process ids of the limiter and its Redis.
func compareFlood(ctx context.Context, out io.Writer, args []string) error {
	flags := flag.NewFlagSet("compare-flood", flag.ContinueOnError)
	name := flags.String("name", "", "first column of the row")
	addr := flags.String("grpc", "", "address of the limiter")
	connections := flags.Int("connections", exactConnections, "connections of the flooder")
	if err := flags.Parse(args); err != nil {
		return err
	}
	limiter := &harness.Server{GRPC: *addr, Process: &harness.Process{Program: harness.Program{Name: "limiter"}}}
	return harness.WithGroup(ctx, func(group *harness.Group) error {
		before, err := cpu(flags.Args()...)
		if err != nil {
			return err
		}
		t, err := plainFlood(envoyGateway, *connections).send(ctx, group, []*harness.Server{limiter}, floodTime)
		if err != nil {
			return err
		}
		after, err := cpu(flags.Args()...)
		if err != nil {
			return err
		}
		fmt.Fprintf(out, "| %s | %d | %d | %d | %d | %d | %.0f | %.0f |\n",
			*name, *connections, t.sent, t.passed, t.guesses, t.refused(), t.honest.Took(99), float64((after-before).Microseconds())/float64(t.checks))
		return nil
	})
}
