package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/gen/appv1/appv1connect"
)

func (c *cli) usageInclude() *cobra.Command {
	r := &weirv1.SetIncludedRequest{}
	key := &customerKey{}
	var amount int64
	var cmd *cobra.Command
	cmd = c.ask("include METER [CUSTOMER]", "Set or keep a period's included amount", coordinatorURL, cobra.MinimumNArgs(1), func(ctx context.Context, c *call, args []string) error {
		r.Meter = args[0]
		if cmd.Flags().Changed("amount") {
			r.Amount = &amount
		}
		if len(args) > 1 || key.apiKey != "" {
			name, err := c.readKey(ctx, key, &weirv1.ResolveNameRequest{Meter: args[0], Arguments: args[1:], Partial: true})
			if err != nil {
				return err
			}
			r.Attributes = name.GetAttributes()
			if len(r.Attributes) == 0 { // the request would select the whole meter
				return exitError{misuse, fmt.Errorf("the customer has no key on meter %s; give NAME=VALUE for each part of it", r.Meter)}
			}
		}

		a, err := appv1connect.NewBillingServiceClient(c.http, c.server).SetIncluded(ctx, r)
		if err != nil {
			return err
		}
		return c.printIncluded(a, r.GetDryRun())
	})
	cmd.Long = `Set or keep a period's included amount, which decides its overage. No limit changes.

It selects the rows that include too much after a rollback or a restore, gives them the amount
of their plan, and ends the export's warnings. With CUSTOMER and --amount, it sets any row.
CUSTOMER is an id, NAME=VALUE for each part of the meter's key, or --api-key.`
	cmd.Example = `  weir usage include calls --period month:2026-12 -m "mistyped limit"
  weir usage include calls acme --amount 1000000`

	key.register(cmd)
	f := cmd.Flags()
	f.StringArrayVar(&r.Customer, "customer", nil, "key value as reports show it, in place of NAME=VALUE; repeat for each part of the key")
	f.StringVar(&r.Period, "period", "", "period to change, for example month:2026-12 (default: each customer's current one)")
	f.Int64Var(&amount, "amount", 0, "units that the period includes, without grants (default: those of the plan)")
	f.BoolVar(&r.Keep, "keep", false, "leave the amount as it is, and only end the warning")
	f.BoolVar(&r.DryRun, "dry-run", false, "show the changes without applying them")
	f.StringVarP(&r.Message, "message", "m", "", "reason, for the audit log")
	for _, name := range []string{"customer", "amount", "keep"} { // WEIR_AMOUNT is meant for a grant
		mark(cmd.Flag(name), commandLineOnly)
	}
	return cmd
}

func (c *call) printIncluded(a *weirv1.SetIncludedResponse, dryRun bool) error {
	if a.GetRows() == 0 {
		fmt.Fprintln(c.err, "nothing changes: no selected row includes too much; to set another, name its customer and give --amount")
		return c.print(a)
	}

	rows := [][]string{{"CUSTOMER", "PERIOD", "USED", "INCLUDED", "OVERAGE"}}
	for _, change := range a.GetChanges() {
		was := change.GetBefore()
		is := change.GetAfter()
		rows = append(rows, []string{
			keyCell(is.GetCustomer()), is.GetPeriod(), strconv.FormatInt(is.GetUsed(), 10),
			unitsOrUnlimited(was.Included) + " -> " + unitsOrUnlimited(is.Included),
			fmt.Sprintf("%d -> %d", was.GetOverage(), is.GetOverage()),
		})
	}

	if shown := int64(len(a.GetChanges())); shown < a.GetRows() {
		fmt.Fprintf(c.err, "note: these are the first %d of %d rows\n", shown, a.GetRows())
	}
	if dryRun {
		fmt.Fprintln(c.err, "dry run: nothing was changed")
	}
	return c.print(a, rows...)
}
