package main

import (
	"context"

	"github.com/spf13/cobra"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
)

func (c *cli) restore() *cobra.Command {
	status := c.ask("status", "Show whether the database has lost changes", coordinatorURL, cobra.NoArgs, func(ctx context.Context, c *call, _ []string) error {
		a, err := weirv1connect.NewRestoreServiceClient(c.http, c.server).GetRestore(ctx, &weirv1.GetRestoreRequest{})
		if err != nil {
			return err
		}
		r := a.GetRestore()
		if r == nil {
			return c.print(a, []string{"no restore to review"})
		}
		lost := "all changes"
		if r.GetLastKeptChange() != nil {
			lost = "the changes after " + when(r.GetLastKeptChange())
		}
		return c.print(a,
			[]string{"The database has lost " + lost + " (detected at " + when(r.GetDetected()) + ")."},
			[]string{"Tokens that were revoked since then work again."},
			[]string{"Review tokens, policies, overrides and regions, and then run weir restore acknowledge."})
	})

	request := &weirv1.AcknowledgeRestoreRequest{}
	acknowledge := c.ask("acknowledge", "Confirm that the lost changes were reviewed", coordinatorURL, cobra.NoArgs, func(ctx context.Context, c *call, _ []string) error {
		a, err := weirv1connect.NewRestoreServiceClient(c.http, c.server).AcknowledgeRestore(ctx, request)
		if err != nil {
			return err
		}
		return c.print(a, []string{"the restore is acknowledged"})
	})
	acknowledge.Flags().StringVarP(&request.Message, "message", "m", "", "note for the audit log")
	return group("restore", "Review a restore or failover of PostgreSQL", status, acknowledge)
}
