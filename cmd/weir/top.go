package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/rpc/wire"
)

const topRows = 20

func (c *cli) top() *cobra.Command {
	var seconds int32
	var all bool
	var cmd *cobra.Command
	cmd = c.ask("top", "List the busiest and the most denied subjects right now, of one node or of all", nodeURL, cobra.NoArgs, func(ctx context.Context, c *call, _ []string) error {
		if nearest := min(max(1, seconds), 10); nearest != seconds {
			fmt.Fprintf(c.err, "warning: --seconds: counting for %d s instead of %d; use 1 to 10, or weir denials --since 1m for longer times\n", nearest, seconds)
			seconds = nearest
		}
		if !all {
			if err := c.topOfNode(ctx, seconds); !wire.IsUnimplemented(err) {
				return err
			}
		} else if !cmd.Flags().Changed("server") {
			c.server = coordinatorURL
		}
		err := c.topOfCluster(ctx, seconds)
		if wire.IsUnimplemented(err) {
			return fmt.Errorf("%s is not a coordinator; name one with --server", c.server)
		}
		return err
	})
	cmd.Flags().Int32Var(&seconds, "seconds", 5, "how long to count, 1 to 10")
	cmd.Flags().BoolVar(&all, "all", false, "ask all nodes through a coordinator ("+coordinatorURL+" without --server); implied when --server is one")
	return cmd
}

func (c *call) topOfNode(ctx context.Context, seconds int32) error {
	a, err := c.limiter().Top(ctx, &weirv1.TopRequest{Seconds: seconds})
	if err != nil {
		return err
	}
	return c.print(a, subjectRows(a.GetSubjects())...)
}

func (c *call) topOfCluster(ctx context.Context, seconds int32) error {
	a, err := weirv1connect.NewHotSpotServiceClient(c.http, c.server).ListHotSpots(ctx, &weirv1.ListHotSpotsRequest{Seconds: seconds})
	if err != nil {
		return err
	}
	for _, node := range slices.Sorted(maps.Keys(a.GetMissing())) {
		fmt.Fprintln(c.err, "warning: node", node, a.GetMissing()[node])
	}
	rows := subjectRows(a.GetSubjects())
	if c.output == "text" {
		rows = append(rows, c.nearestQuotaRows(ctx)...)
	}
	return c.printWithKeyNames(ctx, a, rows...)
}

func subjectRows(subjects []*weirv1.HotSubject) [][]string {
	table := func(heading string, count func(*weirv1.HotSubject) int64) [][]string {
		rows := [][]string{{heading, "POLICIES", "CHECKS", "DENIED", "IN SHADOW"}}
		for _, s := range wire.Rank(subjects, topRows, count) {
			rows = append(rows, []string{
				subjectCell(s.GetSubject()), wire.DescribePolicies(s),
				strconv.FormatInt(s.GetChecks(), 10), strconv.FormatInt(s.GetDenied(), 10), strconv.FormatInt(s.GetShadowDenied(), 10),
			})
		}
		return rows
	}
	return slices.Concat(table("MOST DENIED", wire.AnyDenied), [][]string{nil}, table("BUSIEST", (*weirv1.HotSubject).GetChecks))
}

func (c *call) nearestQuotaRows(ctx context.Context) [][]string {
	a, err := c.usageClient().ListUsage(ctx, &weirv1.ListUsageRequest{PageSize: topRows})
	if err != nil {
		fmt.Fprintln(c.err, "warning: quota usage is missing:", wire.Plain(c.server, err))
	}
	if len(a.GetEntries()) == 0 {
		return nil
	}
	rows := [][]string{nil, {"NEAREST QUOTA", "POLICY", "USED", "PERCENT"}}
	for _, e := range a.GetEntries() {
		rows = append(rows, []string{keyCell(e.GetCustomer()), e.GetPolicy(), strconv.FormatInt(e.GetUsed(), 10), fmt.Sprintf("%.1f", e.GetPercent())})
	}
	return rows
}
