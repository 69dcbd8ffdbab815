package bill

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/spreadsheet"
	"github.com/weirhq/weir/quota"
)

const (
	// namedByExport and namedByRollback bound the rows that get a warning of their own.
	namedByExport   = 1000
	namedByRollback = 20
	// refreshedRows bounds the records that one command reads from the regions.
	refreshedRows = 100
)

// Reading completes the rows of an export, and collects its warnings. It is not safe for
// concurrent use.
type Reading struct {
	planner  *Planner
	mistakes *mistakes
	most     int

	named    []string
	unlisted int
	// withoutOverage counts the rows that a mistake has raised, but that are within their plan.
	withoutOverage int
}

// Read begins a reading of the rows that are loaded after this call.
func (b *Book) Read(ctx context.Context) (*Reading, error) { return b.read(ctx, nil) }

// read takes any proposed policies to be in force.
func (b *Book) read(ctx context.Context, proposed []quota.Policy) (*Reading, error) {
	planner, err := b.Planner(ctx)
	if err != nil {
		return nil, err
	}
	if proposed != nil && planner.running != nil {
		planner.running = planner.running.Under(quota.Set{Policies: proposed})
	}

	mistakes, err := b.findMistakes(ctx, b.newHistory(ctx, proposed))
	return &Reading{planner: planner, mistakes: mistakes, most: namedByExport}, err
}

// Add gives rows their planned amount, and notes those whose overage a mistake has lowered.
func (g *Reading) Add(ctx context.Context, rows []*Row) error {
	if _, err := g.planner.Plan(ctx, rows); err != nil {
		return err
	}

	for _, r := range rows {
		x, found, err := g.mistakes.of(r)
		if err != nil {
			return err
		}

		switch {
		case !found:
		case r.overageBeyond(x.meant) == 0:
			g.withoutOverage++
		case len(g.named) == g.most:
			g.unlisted++
		default:
			g.named = append(g.named, fmt.Sprintf("%s, so the row %s, %s, %s includes too much; "+
				"to invoice an overage of %d beyond %d included, run weir usage include %[2]s --period %[4]s, or add --keep to leave the bill",
				x.cause, r.Account.Meter, spreadsheet.Key(r.Account.Customer), r.Account.Period, r.overageBeyond(x.meant), x.meant.Limit))
		}
	}
	return nil
}

// Source names the policy, override or command behind the included amount of an added row.
func (g *Reading) Source(r *Row) (string, error) { return g.mistakes.history.source(r) }

// Warnings returns those about the added rows.
func (g *Reading) Warnings() []string {
	if g.unlisted == 0 {
		return g.named
	}
	return append(g.named, fmt.Sprintf("%d more rows include too much; see weir usage include --dry-run", g.unlisted))
}

// Undone warns of the rows of some meters that include too much, if the policies take back a raise
// that was in force at a time. They need not be stored yet.
func (b *Book) Undone(ctx context.Context, policies []quota.Policy, meters []string, at time.Time) (warnings []string, err error) {
	if len(meters) == 0 {
		return nil, nil
	}
	all, err := b.read(ctx, policies)
	if err != nil {
		return nil, err
	}

	for _, meter := range meters {
		h, err := all.mistakes.ofMeter(meter)
		if err != nil {
			return warnings, err
		}
		if !slices.ContainsFunc(h.undone, func(u undoneRaise) bool { return !u.until.Before(at) }) {
			continue
		}

		s := Selection{Meter: meter}
		if err := b.refreshFullest(ctx, s); err != nil {
			return warnings, err
		}

		g := Reading{planner: all.planner, mistakes: all.mistakes, most: namedByRollback}
		err = b.ledger.WalkSince(ctx, s, h.firstRaiseAfter(at.Add(-undoTime)), func(rows []*Row) error { return g.Add(ctx, rows) })
		warnings = append(warnings, g.Warnings()...)
		if err != nil {
			return warnings, err
		}
		if g.withoutOverage > 0 {
			warnings = append(warnings, fmt.Sprintf("meter %s: rows that include too much, but are still within their plan: %d; "+
				"run weir usage include %[1]s, so that later overage is billed", meter, g.withoutOverage))
		}
	}
	return warnings, nil
}

// firstRaiseAfter returns the start of the first undone raise after a time, or else that time.
func (h meterHistory) firstRaiseAfter(t time.Time) time.Time {
	for _, u := range slices.Backward(h.undone) {
		if u.from.After(t) {
			return u.from
		}
	}
	return t
}

// refreshFullest stores the checks that the regions have not reported yet, for the running periods
// that are most likely to have overage.
func (b *Book) refreshFullest(ctx context.Context, s Selection) error {
	s.ActiveAt = time.Now()
	rows, err := b.ledger.Fullest(ctx, s, refreshedRows)
	if err != nil {
		return err
	}

	accounts := make([]quota.Account, len(rows))
	for i, r := range rows {
		accounts[i] = r.Account
	}
	return b.ledger.Refresh(ctx, accounts...)
}
