package plans

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/weirhq/weir/internal/base/spreadsheet"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/usage"
)

// maxNamed is the most customers that one warning names.
const maxNamed = 5

// Preview warns of the overage that new policies would erase, and of the customers whom they would
// cut off. Call it before they apply. With an error, the warnings cover the rows that it has read.
func (b *Book) Preview(ctx context.Context, before, after quota.Set) (warnings []string, err error) {
	meters := changedMeters(before, after)
	if len(meters) == 0 {
		return nil, nil
	}
	current, err := b.inForce(ctx)
	if err != nil {
		return nil, err
	}
	next := b.limitsOf(quota.NewIndex(after, current.index.Overrides()), before)

	for _, meter := range meters {
		var sum effect
		err := b.Ledger.WalkRunning(ctx, usage.Filter{Meter: meter}, func(entries []usage.Entry) error {
			was, err := current.offers(ctx, entries)
			if err != nil {
				return err
			}

			will, err := next.offers(ctx, entries)
			for i := range will {
				sum.add(&entries[i], was[i], will[i], after)
			}
			return err
		})

		warnings = append(warnings, sum.warnings(meter)...)
		if err != nil {
			return warnings, err
		}
	}
	return warnings, nil
}

// Undone names the rows that include too much, if a change that began at a time takes a raise back.
func (b *Book) Undone(ctx context.Context, before, after quota.Set, began time.Time) ([]string, error) {
	meters := changedMeters(before, after)
	if len(meters) == 0 {
		return nil, nil
	}
	return b.Ledger.ReviewUndone(ctx, after.Policies, meters, began)
}

// Erased returns the overage that one customer's next check on a meter would erase.
func (b *Book) Erased(ctx context.Context, meter string, customer []string) (units int64, err error) {
	page, err := b.Ledger.History(ctx, usage.Filter{Meter: meter, Customer: customer, ActiveAt: time.Now()}, usage.PageRequest{})
	if err != nil || len(page.Entries) == 0 {
		return 0, err
	}
	current, err := b.inForce(ctx)
	if err != nil {
		return 0, err
	}

	offers, err := current.offers(ctx, page.Entries)
	for i, o := range offers {
		units += erasedBy(o, &page.Entries[i])
	}
	return units, err
}

// changedMeters returns those that both sets have, with different quotas.
func changedMeters(before, after quota.Set) []string {
	was := quotasByMeter(before)
	changed := quotasByMeter(after)
	maps.DeleteFunc(changed, func(meter string, quotas []*quota.Policy) bool {
		return was[meter] == nil || reflect.DeepEqual(was[meter], quotas)
	})
	return slices.Sorted(maps.Keys(changed))
}

// erasedBy returns by how much an admitted check under an offer lowers an entry's overage.
func erasedBy(o offer, e *usage.Entry) int64 {
	if e.Inclusion != nil && e.Inclusion.InForce == o.included {
		return 0
	}
	return max(0, overage(e, billed(e))-overage(e, o.included))
}

func overage(e *usage.Entry, included quota.Amount) int64 {
	if included.Unlimited {
		return 0
	}
	return max(0, -e.Record.Remaining(included.Limit))
}

// effect is what a change does to the running periods of a meter.
type effect struct {
	erased                     int64
	spared, cutOff, overflowed group
}

func (f *effect) add(e *usage.Entry, was, will offer, after quota.Set) {
	if units := erasedBy(will, e) - erasedBy(was, e); was.soft && units > 0 {
		f.erased += units
		f.spared.add(e)
	}

	switch {
	case was.denies(e), !will.denies(e):
	case after.Policy(will.decider.Policy).Overflow != "":
		f.overflowed.add(e)
	default:
		f.cutOff.add(e)
	}
}

func (f *effect) warnings(meter string) (list []string) {
	if f.erased > 0 {
		list = append(list, fmt.Sprintf("meter %s: this raise erases an overage of %d for %s, since one admitted check makes the new limit count for the whole period; "+
			"to keep the overage, raise the limit when the next period begins", meter, f.erased, &f.spared))
	}
	if f.cutOff.count > 0 {
		list = append(list, fmt.Sprintf("meter %s: this change cuts off %s, whose usage has reached the new limit; "+
			"to spare them, give them an override or a grant", meter, &f.cutOff))
	}
	if f.overflowed.count > 0 {
		list = append(list, fmt.Sprintf("meter %s: this change moves %s to their overflow quota, since their usage has reached the new limit; "+
			"it cuts off those who have nothing left there", meter, &f.overflowed))
	}
	return list
}

// group counts customers, and keeps the first few names in alphabetical order.
type group struct {
	count int
	names []string
}

func (g *group) add(e *usage.Entry) {
	g.count++
	g.names = append(g.names, cmp.Or(spreadsheet.Key(e.Account.Customer), "all callers"))
	slices.Sort(g.names)
	g.names = g.names[:min(maxNamed, len(g.names))]
}

func (g *group) String() string {
	names := strings.Join(g.names, ", ")
	switch {
	case g.count == 1:
		return fmt.Sprintf("1 customer (%s)", names)
	case g.count > maxNamed:
		names += " and others"
	}
	return fmt.Sprintf("%d customers (%s)", g.count, names)
}
