package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/gen/appv1/appv1connect"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/rpc/wire"
)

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
	var used int64
	key := &customerKey{}
	cmd := c.ask("enter METER CUSTOMER", "Set what a customer used in this period before Weir counted", coordinatorURL, cobra.MinimumNArgs(1), func(ctx context.Context, c *call, args []string) error {
		options.meter = args[0]
		if len(args) > 1 && !isPair(args[1]) && !isHash(args[1]) {
			args[1] = directory.CustomerAttribute + "=" + args[1]
		}
		attributes, err := c.readAttributes(ctx, key, args[1:])
		if err != nil {
			return err
		}
		if err := c.refuseUnread(ctx, attributes); err != nil {
			return err
		}

		a, err := c.enter(ctx, options, attributes, used)
		if err != nil {
			return err
		}
		c.warnOfPending(a.GetPendingRegions())
		return c.print(a, []string{enteredOf(a).String() + options.remark()})
	})
	cmd.Long = cmd.Short + ".\n\nCUSTOMER is an id, --api-key, or the attributes of a check as NAME=VALUE." + earlierHelp
	cmd.Example = "  weir usage enter requests acme --used 7000 --as-of 2027-03-14T09:00:00Z"

	key.register(cmd)
	options.register(cmd)
	cmd.Flags().Int64Var(&used, "used", 0, "units used (required)")
	_ = cmd.MarkFlagRequired("used")
	return cmd
}

// refuseUnread refuses attributes that would have no effect.
func (c *call) refuseUnread(ctx context.Context, attributes map[string]string) error {
	_, policies, err := c.get(ctx, &weirv1.GetRequest{})
	if err != nil {
		return err
	}

	uses := wire.NewVocabulary(policies).Uses
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if _, read := uses[name]; !read && name != directory.CustomerAttribute && name != directory.KeyAttribute {
			return fmt.Errorf("no policy reads the attribute %q; remove it. If its value is the customer's id, write customer=ID", name)
		}
	}
	c.noteUnhashedKey(attributes)
	return nil
}

func (c *call) enter(ctx context.Context, o earlierOptions, attributes map[string]string, used int64) (*weirv1.SetEarlierUsageResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	return appv1connect.NewEarlierUsageServiceClient(c.http, c.server).SetEarlierUsage(ctx, &weirv1.SetEarlierUsageRequest{
		Meter: o.meter, Attributes: attributes, Used: &used, AsOf: timestamppb.New(o.asOf), DryRun: o.dryRun, Message: o.message,
	})
}

// entered is the part of an answer that is shown. An import holds millions of them.
type entered struct {
	customer, period string
	previous, used   int64
}

func enteredOf(a *weirv1.SetEarlierUsageResponse) entered {
	return entered{keyCell(a.GetCustomer()), a.GetPeriod(), a.GetPrevious(), a.GetUsed()}
}

func (e entered) String() string {
	subject := e.customer + ": earlier usage in " + e.period
	if e.previous == e.used {
		return fmt.Sprintf("%s: %d, unchanged", subject, e.used)
	}
	return fmt.Sprintf("%s: %d -> %d", subject, e.previous, e.used)
}

func (c *call) warnOfPending(regions []string) {
	if len(regions) > 0 {
		c.printWarnings([]string{"no answer from " + strings.Join(regions, ", ") + "; the usage is stored and applies there after the next usage report"})
	}
}
