package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/gen/appv1/appv1connect"
	"github.com/weirhq/weir/internal/model/report"
)

func (c *cli) usageGaps() *cobra.Command {
	return c.ask("gaps", "List the spans in which usage may have been lost", coordinatorURL, cobra.NoArgs, func(ctx context.Context, c *call, _ []string) error {
		a, err := appv1connect.NewGapServiceClient(c.http, c.server).ListGaps(ctx, &weirv1.ListGapsRequest{})
		if err != nil {
			return err
		}
		if len(a.GetGaps()) == 0 {
			return c.print(a, []string{"no gap to review"})
		}
		rows := [][]string{{"ID", "REGION", "START", "END", "CAUSES", "BILLS MAY BE"}}
		for _, g := range a.GetGaps() {
			start := "unknown"
			if g.GetStart() != nil {
				start = when(g.GetStart())
			}
			gap := report.Gap{Causes: g.GetCauses()}
			rows = append(rows, []string{strconv.FormatInt(g.GetId(), 10), g.GetRegion(), start, when(g.GetEnd()), strings.Join(gap.Causes, ","), gap.Effect()})
		}
		return c.print(a, rows...)
	})
}

func (c *cli) usageAcknowledge() *cobra.Command {
	var message string
	cmd := c.ask("acknowledge ID", "Confirm that a gap was reviewed, so that exports stop warning of it", coordinatorURL, cobra.ExactArgs(1), func(ctx context.Context, c *call, args []string) error {
		id, err := strconv.ParseInt(args[0], 10, 64)
		if err != nil {
			return exitError{misuse, fmt.Errorf("ID: must be a number that weir usage gaps lists, not %q", args[0])}
		}
		a, err := appv1connect.NewGapServiceClient(c.http, c.server).AcknowledgeGap(ctx, &weirv1.AcknowledgeGapRequest{Id: id, Message: message})
		if err != nil {
			return err
		}
		return c.print(a, []string{fmt.Sprintf("gap %d of region %s is acknowledged", id, a.GetGap().GetRegion())})
	})
	cmd.Flags().StringVarP(&message, "message", "m", "", "note for the audit log")
	return cmd
}
