package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

func (c *cli) grant() *cobra.Command {
	r := &weirv1.GrantRequest{}
	key := &customerKey{}
	cmd := c.ask("grant [POLICY] CUSTOMER", "Add units to a customer's quota for the current period", coordinatorURL, cobra.ArbitraryArgs, func(ctx context.Context, c *call, args []string) error {
		q, err := c.quotasOf(ctx, key, args, func(first string) *weirv1.ResolveNameRequest {
			return &weirv1.ResolveNameRequest{Policy: first, Partial: true}
		})
		if err != nil {
			return err
		}
		if q != nil {
			policy, err := q.only()
			if err != nil {
				return err
			}
			args = append([]string{policy}, q.arguments...)
		}
		name, err := c.readKey(ctx, key, &weirv1.ResolveNameRequest{Policy: args[0], Arguments: args[1:], Partial: true})
		if err != nil {
			return err
		}
		r.Policy, r.Attributes = args[0], name.GetAttributes()
		granted, err := c.usageClient().Grant(ctx, r)
		if err != nil {
			return err
		}
		if pending := granted.GetPendingRegions(); len(pending) > 0 {
			fmt.Fprintf(c.err, "warning: no answer from %s; the grant is stored and applies there after the next usage report\n", strings.Join(pending, ", "))
		}
		e, verb := granted.GetEntry(), "granted"
		if granted.GetDuplicate() {
			verb = "already granted"
		}
		if granted.GetWithdrawn() {
			verb = "already granted and withdrew"
		}
		if e.GetUsed() == 0 {
			c.printWarnings([]string{"this customer has no reported usage in this period; if you expected some, check that you named the right customer"})
			c.noteUnhashedKey(r.GetAttributes())
		}
		if !granted.GetDuplicate() {
			c.noteGrantEffects(e, r.GetAmount())
		}
		return c.print(granted, []string{fmt.Sprintf("%s %d %s for %s; %s remaining", verb, r.GetAmount(), e.GetMeter(), e.GetPeriod(), unitsOrUnlimited(e.Remaining))})
	})
	cmd.Long = `Add units to a customer's quota for the current period.

CUSTOMER is an id, NAME=VALUE for each part of the policy's key, or --api-key.
POLICY may be left out for a customer of the directory who has one quota.`
	cmd.Example = "  weir grant acme --amount 50000 --id order-1041\n  weir grant pro-monthly customer=acme --amount 50000 --id order-1042"
	key.register(cmd)
	cmd.Flags().Int64Var(&r.Amount, "amount", 0, "units to add (required)")
	cmd.Flags().StringVar(&r.Id, "id", "", "unique id, such as an order number; repeating it adds nothing (required)")
	cmd.Flags().StringVarP(&r.Message, "message", "m", "", "reason, for the audit log")
	return cmd
}

// noteGrantEffects says what a grant has done that "remaining" does not show. e includes the grant.
func (c *cli) noteGrantEffects(e *weirv1.UsageEntry, amount int64) {
	uncovered := e.GetUsed() - e.GetWaived() - e.GetGranted()
	if e.Limit != nil && uncovered >= e.GetLimit() {
		fmt.Fprintf(c.err, "note: the quota is still used up; it has room again after a further grant of at least %d\n", uncovered-e.GetLimit()+1)
	}
	if before := uncovered + amount - e.GetIncluded(); e.Included != nil && before > 0 {
		fmt.Fprintf(c.err, "note: the grant lowers the overage to bill from %d to %d\n", before, e.GetOverage())
	}
}
