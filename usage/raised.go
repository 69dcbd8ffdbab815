package usage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/control/paging"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// raisedMargin is how far the time of a change can be from the time at which a node applies it.
const raisedMargin = 30 * time.Second

// raisedAmounts finds the rows that include too much, because a check ran under a limit that was
// not meant: a plan that a restore had brought back, or a raise that was then taken back.
type raisedAmounts struct {
	sources  includedSources
	restored map[rowName]restoredPlan
	meters   map[string]meterHistory
}

type rowName struct{ meter, subject, period string }

func (e Entry) rowName() rowName {
	return rowName{e.Account.Meter, customerText(e.Account.Customer), e.Account.Period}
}

type restoredPlan struct {
	directory.Raised
	// found is the time of weir restore apply.
	found time.Time
}

// meterHistory has all limits of a meter's policies.
type meterHistory struct {
	undone  []undoneRaise
	lasting []pastLimit
}

// excess says why a row includes too much, and what it should include.
type excess struct {
	cause string
	meant quota.Amount
}

func (l *Ledger) findRaisedAmounts(ctx context.Context, sources includedSources) (*raisedAmounts, error) {
	r := &raisedAmounts{sources: sources, restored: map[rowName]restoredPlan{}, meters: map[string]meterHistory{}}
	for q := (policystore.AuditQuery{Subject: directory.RaisedSubject, Limit: paging.Max}); ; {
		entries, more, err := l.policies.Audit(ctx, q)
		if err != nil && !errors.Is(err, errors.ErrUnsupported) { // a store without an audit log has no directory
			return nil, err
		}
		for _, e := range entries {
			q.Before = e.Number
			if e.Action != directory.RaisedAction {
				continue
			}
			var list []directory.Raised
			if err := json.Unmarshal(e.After, &list); err != nil {
				return nil, err
			}
			for _, one := range list {
				name := rowName{one.Meter, customerText(one.Subject), one.Period}
				if _, newer := r.restored[name]; !newer {
					r.restored[name] = restoredPlan{one, e.Time}
				}
			}
		}
		if !more {
			return r, nil
		}
	}
}

// of reports whether a completed entry includes too much. An admin's amount never does.
func (r *raisedAmounts) of(e Entry) (x excess, found bool, err error) {
	if e.includedByAdmin() {
		return x, false, nil
	}

	x, found = r.afterRestore(e)
	if !found {
		x, found, err = r.afterRollback(e)
	}
	if e.Inclusion != nil {
		x.meant = higher(x.meant, e.Inclusion.Amount)
	}
	return x, found && x.meant.Less(e.included()), err
}

func (r *raisedAmounts) afterRestore(e Entry) (x excess, found bool) {
	raised, named := r.restored[e.rowName()]
	if !named || e.included() != raised.Included {
		return x, false
	}

	x.cause = fmt.Sprintf("customer %s had a check under a larger plan while a restore had lost their downgrade", raised.Customer)
	x.meant = quota.Amount{Limit: raised.Plan}
	if latest := e.Record.Terms; latest.Known() && latest.At.After(raised.found.Add(raisedMargin)) {
		x.meant = higher(x.meant, latest.Included()) // they may have upgraded since
	}
	return x, true
}

func (r *raisedAmounts) afterRollback(e Entry) (x excess, found bool, err error) {
	h, err := r.history(e.Account.Meter)
	if err != nil {
		return x, false, err
	}
	i := slices.IndexFunc(h.undone, func(u undoneRaise) bool { return u.explains(e, h.lasting) })
	if i < 0 {
		return x, false, nil
	}

	overrides, err := r.sources.overrides()
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return x, false, err
	}

	raise := h.undone[i]
	x.cause = fmt.Sprintf("a check ran under a raise of %s that is taken back", raise.Policy)
	x.meant = raise.without(e, h.undone, slices.Concat(h.lasting, overrides[customerText(e.Account.Customer)]))
	return x, true, nil
}

func (r *raisedAmounts) history(meter string) (meterHistory, error) {
	h, known := r.meters[meter]
	if known {
		return h, nil
	}
	byMeter, err := r.sources.policies()
	if err != nil {
		return h, err
	}

	h.undone = undoneRaises(byMeter[meter])
	for _, l := range byMeter[meter] {
		if !slices.ContainsFunc(h.undone, func(u undoneRaise) bool { return u.pastLimit == l }) {
			h.lasting = append(h.lasting, l)
		}
	}

	r.meters[meter] = h
	return h, nil
}
