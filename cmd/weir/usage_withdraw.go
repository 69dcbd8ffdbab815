package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
)

func (c *cli) usageWithdraw() *cobra.Command {
	r := &weirv1.WithdrawGrantRequest{}
	cmd := c.ask("withdraw ID", "Take back the units of a grant", coordinatorURL, cobra.ExactArgs(1), func(ctx context.Context, c *call, args []string) error {
		r.Id = args[0]
		withdrawn, err := weirv1connect.NewGrantServiceClient(c.http, c.server).WithdrawGrant(ctx, r)
		if err != nil {
			return err
		}
		if pending := withdrawn.GetPendingRegions(); len(pending) > 0 {
			c.printWarnings([]string{fmt.Sprintf("no answer from %s; the withdrawal is stored and applies there after the next usage report", strings.Join(pending, ", "))})
		}
		e, verb := withdrawn.GetEntry(), "withdrew"
		if withdrawn.GetDuplicate() {
			verb = "already withdrew"
		}
		line := fmt.Sprintf("%s %d %s from %s for %s; %s remaining", verb, withdrawn.GetAmount(), e.GetMeter(), keyCell(e.GetCustomer()), e.GetPeriod(), unitsOrUnlimited(e.Remaining))
		if e.GetOverage() > 0 {
			line += fmt.Sprintf(", overage %d", e.GetOverage())
		}
		return c.print(withdrawn, []string{line})
	})
	cmd.Example = `  weir usage withdraw order-1042 -m "payment reversed"`
	cmd.Flags().StringVarP(&r.Message, "message", "m", "", "reason, for the audit log")
	return cmd
}
