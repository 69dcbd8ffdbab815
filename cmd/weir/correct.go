package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/gen/weir/v1/weirv1connect"
	"github.com/weirhq/weir/internal/rpc/wire"
)

func (c *cli) settle() *cobra.Command {
	r := &weirv1.SettleRequest{}
	cmd := c.askAbout("settle NAME=VALUE...", "Replace the estimated cost of a check with its true cost", func(ctx context.Context, c *call, attributes map[string]string) error {
		r.Attributes = attributes
		a, err := c.limiter().Settle(ctx, r)
		if err != nil {
			return err
		}
		c.printWarnings(a.GetWarnings())
		return c.print(a, correctionRows(a.GetCorrections())...)
	})
	cmd.Flags().Int64Var(&r.Estimate, "estimate", 0, "cost that the check took from policies without a unit")
	cmd.Flags().Int64Var(&r.Cost, "cost", 0, "true cost for policies without a unit")
	cmd.Flags().StringToInt64Var(&r.Estimates, "estimates", nil, "costs that the check took by unit, for example tokens=2000")
	cmd.Flags().StringToInt64Var(&r.Costs, "costs", nil, "true costs by unit, for example tokens=1250")
	correctionFlags(cmd, &r.RequestId, &r.Receipt, &r.CheckedAtMs)
	cmd.Long = cmd.Short + `.

It charges rate limits too. For usage from before Weir, see weir usage enter.`
	return cmd
}

func (c *cli) refund() *cobra.Command {
	r := &weirv1.RefundRequest{Cost: new(int64)}
	cmd := c.askAbout("refund NAME=VALUE...", "Return the cost of a check", func(ctx context.Context, c *call, attributes map[string]string) error {
		r.Attributes = attributes
		// In JSON, a node too old for --quotas-only refuses the call instead of refilling the rate limits too.
		a, err := weirv1connect.NewLimiterServiceClient(c.http, c.server, wire.WithJSON()).Refund(ctx, r)
		if err != nil {
			return err
		}
		c.printWarnings(a.GetWarnings())
		return c.print(a, correctionRows(a.GetCorrections())...)
	})
	cmd.Flags().Int64Var(r.Cost, "cost", 1, "cost to return to policies without a unit; required with the receipt of a check that had another cost")
	cmd.Flags().StringToInt64Var(&r.Costs, "costs", nil, "costs to return by unit, for example tokens=2000")
	cmd.Flags().BoolVar(&r.QuotasOnly, "quotas-only", false, "return the cost to quotas, and leave rate limits charged")
	correctionFlags(cmd, &r.RequestId, &r.Receipt, &r.CheckedAtMs)
	cmd.PreRun = func(*cobra.Command, []string) {
		if !cmd.Flags().Changed("cost") {
			r.Cost = nil // so that the node refuses a default that does not fit the receipt
		}
	}
	return cmd
}

func correctionFlags(cmd *cobra.Command, id, receiptText *string, checkedAt *int64) {
	cmd.Flags().StringVar(id, "request-id", "", "id that makes repeats within ten minutes change nothing")
	cmd.Flags().StringVar(receiptText, "receipt", "", "receipt from weir check -o json, which selects the quotas, periods and regions that the check charged")
	cmd.Flags().Int64Var(checkedAt, "checked-at-ms", 0, "checkedAtMs of the check, which selects the quota period (default the current one)")
}

func correctionRows(corrections []*weirv1.Correction) (rows [][]string) {
	for _, c := range corrections {
		effect := fmt.Sprintf("refunded %d %s", c.GetRefunded(), c.GetUnit())
		if c.GetRepeated() {
			effect = "unchanged: this request id was already applied"
		} else if c.GetCharged() > 0 {
			effect = fmt.Sprintf("charged %d %s", c.GetCharged(), c.GetUnit())
		}
		effect = strings.TrimSpace(effect)
		if c.GetHeld() {
			effect += " (in the node's memory, because Redis did not answer)"
		}
		rows = append(rows, []string{c.GetPolicy(), effect})
	}
	if len(rows) == 0 {
		return [][]string{{"nothing changed: no matching policy counts these costs"}}
	}
	return rows
}

func (c *cli) reset() *cobra.Command {
	r := &weirv1.ResetRequest{}
	key := &customerKey{}
	var cmd *cobra.Command
	cmd = c.ask("reset NAME=VALUE...", "Fill a customer's rate limits in all regions", nodeURL, cobra.ArbitraryArgs, func(ctx context.Context, c *call, args []string) error {
		if marked(cmd.Flag("policy"), setByEnvironment) && slices.ContainsFunc(args, isRedisKey) { // which names its policy
			r.Policies = nil
		}
		var only string
		if len(r.GetPolicies()) == 1 {
			only = r.GetPolicies()[0]
		}
		name, err := c.readRequest(ctx, key, only, args)
		if err != nil {
			return err
		}
		if len(r.GetPolicies()) == 0 && name.GetPolicy() != "" {
			r.Policies = []string{name.GetPolicy()}
		}
		if r.Attributes = name.GetAttributes(); len(r.GetAttributes()) == 0 && len(r.GetPolicies()) == 0 {
			return errNoAttributes
		}
		// In JSON, a node refuses a filter that it does not know, instead of resetting everything.
		a, err := weirv1connect.NewLimiterServiceClient(c.http, c.server, wire.WithJSON()).Reset(ctx, r)
		if err != nil {
			return err
		}
		if key.inherited() && len(args) > 0 {
			fmt.Fprintln(c.err, "note: the key in WEIR_API_KEY was added to the arguments")
		}
		c.noteUnhashedKey(r.GetAttributes())
		return c.printReset(a)
	})
	key.register(cmd)
	cmd.Example = "  weir reset customer=acme\n  WEIR_API_KEY=sk_live_123 weir reset --policy api-free"
	cmd.Flags().StringSliceVar(&r.Policies, "policy", nil, "reset these policies, which may be shared, or quotas whose usage is then waived (default: the customer's own rate limits and slots)")
	return cmd
}

func (c *call) printReset(a *weirv1.ResetResponse) error {
	done := slices.Clone(a.GetPolicies())
	for _, m := range a.GetMissed() {
		fmt.Fprintf(c.err, "warning: policy %s was not reset for this customer; add %s=VALUE\n", m.GetPolicy(), strings.Join(m.GetAttributes(), "=VALUE "))
		if i := slices.Index(done, m.GetPolicy()); i >= 0 {
			done[i] += " (only for requests without " + strings.Join(m.GetAttributes(), " and ") + ")"
		}
	}
	c.printWarnings(a.GetWarnings())
	if len(done) == 0 {
		return errors.New("nothing was reset: this caller has no rate limit of its own; weir explain shows what matches")
	}
	return c.print(a, []string{"reset " + strings.Join(done, ", ")})
}
