package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/types/known/timestamppb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/gen/appv1/appv1connect"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/rpc/wire"
)

// enteredAtOnce is how many rows wait for the regions at the same time.
const enteredAtOnce = 16

const earlierHelp = `
The amount replaces that of an earlier call, so a repeat changes nothing, and 0 removes it.
It adds to what Weir has counted, and charges no rate limit.`

// earlierOptions are the same for all customers of a command.
type earlierOptions struct {
	meter   string
	asOf    time.Time
	dryRun  bool
	message string
}

func (o *earlierOptions) register(cmd *cobra.Command) {
	f := cmd.Flags()
	f.TimeVar(&o.asOf, "as-of", time.Time{}, []string{time.DateOnly, time.RFC3339},
		"date (UTC) or RFC 3339 time at which the usage was counted; it selects the period (required)")
	f.BoolVar(&o.dryRun, "dry-run", false, "list the changes, without making them")
	f.StringVarP(&o.message, "message", "m", "", reasonHelp)
	_ = cmd.MarkFlagRequired("as-of") // it fails only for an unknown flag
}

func (o *earlierOptions) remark() string {
	if o.dryRun {
		return " (dry run; nothing was changed)"
	}
	return ""
}

func (c *cli) usageEnter() *cobra.Command {
	var options earlierOptions
	var row earlierRow
	key := &customerKey{}
	cmd := c.ask("enter METER CUSTOMER", "Set what a customer used in this period before Weir counted", coordinatorURL, cobra.MinimumNArgs(1), func(ctx context.Context, c *call, args []string) (err error) {
		options.meter = args[0]
		if len(args) > 1 && !isPair(args[1]) && !isHash(args[1]) {
			args[1] = directory.CustomerAttribute + "=" + args[1]
		}
		row.attributes, err = c.readAttributes(ctx, key, args[1:])
		if err != nil {
			return err
		}
		if err := c.refuseUnread(ctx, row.attributes); err != nil {
			return err
		}

		a, err := c.enter(ctx, options, &row)
		if err != nil {
			return err
		}
		c.warnOfPending(a.GetPendingRegions())
		return c.print(a, []string{describeEntered(a) + options.remark()})
	})
	cmd.Long = cmd.Short + ".\n\nCUSTOMER is an id, --api-key, or the attributes of a check as NAME=VALUE." + earlierHelp
	cmd.Example = "  weir usage enter requests acme --used 7000 --as-of 2027-03-14T09:00:00Z"

	key.register(cmd)
	options.register(cmd)
	cmd.Flags().Int64Var(&row.used, "used", 0, "units used (required)")
	_ = cmd.MarkFlagRequired("used")
	return cmd
}

func (c *cli) usageImport() *cobra.Command {
	var options earlierOptions
	var cmd *cobra.Command
	cmd = c.ask("import METER FILE", "Set what the customers in a CSV file used before Weir counted", coordinatorURL, cobra.ExactArgs(2), func(ctx context.Context, c *call, args []string) error {
		options.meter = args[0]
		rows, err := c.readEarlierFile(args[1])
		if err != nil {
			return err
		}
		if err := c.refuseUnread(ctx, rows[0].attributes); err != nil {
			return err
		}
		return c.importEarlier(cmd.Context(), options, rows) //nolint:contextcheck // each row has its own timeout
	})
	cmd.Long = cmd.Short + `; - reads standard input.

The column used has the units. The others are attributes of a check, such as customer;
api-key is read like --api-key. Nothing is entered unless all rows are valid.` + earlierHelp
	cmd.Example = "  weir usage import requests usage.csv --as-of 2027-03-14T09:00:00Z"

	options.register(cmd)
	return cmd
}

// refuseUnread refuses attributes that would have no effect, such as a column of periods.
func (c *call) refuseUnread(ctx context.Context, attributes map[string]string) error {
	_, policies, err := c.get(ctx, &weirv1.GetRequest{})
	if err != nil {
		return err
	}

	uses := wire.NewVocabulary(policies).Uses
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if _, read := uses[name]; !read && name != directory.CustomerAttribute && name != directory.KeyAttribute {
			return fmt.Errorf("no policy reads the attribute %q; remove it, or call it customer if it is the id", name)
		}
	}
	c.noteUnhashedKey(attributes)
	return nil
}

func (c *call) importEarlier(ctx context.Context, options earlierOptions, rows []earlierRow) error {
	trial := options
	trial.dryRun = true
	answers, err := c.enterAll(ctx, trial, rows)
	if err == nil {
		err = refuseRepeatedRows(rows, answers)
	}
	if err != nil {
		return fmt.Errorf("%w\nnothing was entered", err)
	}

	if !options.dryRun {
		answers, err = c.enterAll(ctx, options, rows)
		if err != nil {
			return fmt.Errorf("%w\nsome rows may be entered; repeat the command", err)
		}
	}
	return c.printEntered(options, answers)
}

// enterAll names all rows that the coordinator refuses, and stops at any other failure.
func (c *call) enterAll(ctx context.Context, options earlierOptions, rows []earlierRow) ([]*weirv1.SetEarlierUsageResponse, error) {
	answers := make([]*weirv1.SetEarlierUsageResponse, len(rows))
	refusals := make([]error, len(rows))
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(enteredAtOnce)
	for i := range rows {
		calls.Go(func() (err error) {
			answers[i], err = c.enter(ctx, options, &rows[i])
			if wire.IsInvalid(err) || wire.IsNotFound(err) {
				refusals[i] = fmt.Errorf("line %d: %s", rows[i].line, wire.Message(err))
				return nil
			}
			return err
		})
	}

	if err := calls.Wait(); err != nil {
		return nil, errors.New(wire.Plain(c.server, err).Error())
	}
	return answers, joinProblems(refusals)
}

func (c *call) enter(ctx context.Context, o earlierOptions, row *earlierRow) (*weirv1.SetEarlierUsageResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	return appv1connect.NewEarlierUsageServiceClient(c.http, c.server).SetEarlierUsage(ctx, &weirv1.SetEarlierUsageRequest{
		Meter: o.meter, Attributes: row.attributes, Used: &row.used, AsOf: timestamppb.New(o.asOf), DryRun: o.dryRun, Message: o.message,
	})
}

// refuseRepeatedRows goes by the answers, since different API keys can be those of one customer.
func refuseRepeatedRows(rows []earlierRow, answers []*weirv1.SetEarlierUsageResponse) error {
	var problems []error
	lines := map[string]int{}
	for i, a := range answers {
		customer := keyCell(a.GetCustomer())
		if line, seen := lines[customer]; seen {
			problems = append(problems, fmt.Errorf("line %d: customer %s is in line %d too; add up their rows", rows[i].line, customer, line))
		}
		lines[customer] = rows[i].line
	}
	return joinProblems(problems)
}

func (c *call) printEntered(options earlierOptions, answers []*weirv1.SetEarlierUsageResponse) error {
	var changes [][]string
	var pending []string
	for _, a := range answers {
		pending = append(pending, a.GetPendingRegions()...)
		if a.GetPrevious() != a.GetUsed() {
			changes = append(changes, []string{describeEntered(a)})
		}
	}
	c.warnOfPending(slices.Compact(slices.Sorted(slices.Values(pending))))

	unchanged := len(answers) - len(changes)
	if c.output == "json" {
		return c.printJSON(map[string]int{"changed": len(changes), "unchanged": unchanged})
	}
	summary := fmt.Sprintf("customers: %d changed, %d unchanged%s", len(changes), unchanged, options.remark())
	_, err := fmt.Fprint(c.out, aligned(append(changes, []string{summary})))
	return err
}

func describeEntered(a *weirv1.SetEarlierUsageResponse) string {
	subject := keyCell(a.GetCustomer()) + ": earlier usage in " + a.GetPeriod()
	if a.GetPrevious() == a.GetUsed() {
		return fmt.Sprintf("%s: %d, unchanged", subject, a.GetUsed())
	}
	return fmt.Sprintf("%s: %d -> %d", subject, a.GetPrevious(), a.GetUsed())
}

func (c *call) warnOfPending(regions []string) {
	if len(regions) > 0 {
		c.printWarnings([]string{"no answer from " + strings.Join(regions, ", ") + "; the usage is stored and applies there after the next usage report"})
	}
}
