package usage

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

// raisedWarnings names the rows whose overage is too low because they include too much.
type raisedWarnings struct {
	amounts *raisedAmounts
	most    int

	named    []string
	unlisted int
	// withoutOverage counts the rows that include too much, but are within their plan.
	withoutOverage int
}

func (w *raisedWarnings) check(entries []Entry) error {
	for _, e := range entries {
		x, found, err := w.amounts.of(e.completed())
		if err != nil {
			return err
		}

		switch overage := -e.Record.Remaining(x.meant.Limit); {
		case !found:
		case overage <= 0:
			w.withoutOverage++
		case len(w.named) == w.most:
			w.unlisted++
		default:
			w.named = append(w.named, fmt.Sprintf("%s, so the row %s, %s, %s includes too much; "+
				"to invoice an overage of %d beyond %d included, run weir usage include %[2]s --period %[4]s, or add --keep to leave the bill",
				x.cause, e.Account.Meter, spreadsheet.Key(e.Account.Customer), e.Account.Period, overage, x.meant.Limit))
		}
	}
	return nil
}

func (w *raisedWarnings) list() []string {
	if w.unlisted == 0 {
		return w.named
	}
	return append(w.named, fmt.Sprintf("%d more rows include too much; see weir usage include --dry-run", w.unlisted))
}

// ReviewUndone warns of the rows of some meters that include too much, if the policies take back
// a raise that was in force at a time. They need not be stored yet. It is for Weir's own use.
func (l *Ledger) ReviewUndone(ctx context.Context, policies []quota.Policy, meters []string, at time.Time) (warnings []string, err error) {
	amounts, err := l.findRaisedAmounts(ctx, l.newIncludedSources(ctx, policies))
	if err != nil {
		return nil, err
	}

	for _, meter := range meters {
		h, err := amounts.history(meter)
		if err != nil {
			return warnings, err
		}
		if !slices.ContainsFunc(h.undone, func(u undoneRaise) bool { return !u.until.Before(at) }) {
			continue
		}

		f := Filter{Meter: meter}
		if err := l.refreshFullest(ctx, f); err != nil {
			return warnings, err
		}

		w := raisedWarnings{amounts: amounts, most: namedByRollback}
		err = l.walkSince(ctx, f, h.firstRaiseAfter(at.Add(-undoTime)), w.check)
		warnings = append(warnings, w.list()...)
		if err != nil {
			return warnings, err
		}
		if w.withoutOverage > 0 {
			warnings = append(warnings, fmt.Sprintf("meter %s: rows that include too much, but are still within their plan: %d; "+
				"run weir usage include %[1]s, so that later overage is billed", meter, w.withoutOverage))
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
func (l *Ledger) refreshFullest(ctx context.Context, f Filter) error {
	f.ActiveAt = time.Now()
	entries, err := l.store.Find(ctx, Query{Filter: f, Order: FullestFirst, Limit: refreshedRows})
	if err != nil {
		return err
	}

	accounts := make([]quota.Account, len(entries))
	for i, e := range entries {
		accounts[i] = e.Account
	}
	return l.refresh(ctx, accounts...)
}
