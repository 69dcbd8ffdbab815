package bill

import (
	"slices"
	"time"

	"github.com/weirhq/weir/quota"
)

// undoTime tells a mistake from a change of prices: a raise that ends sooner was taken back.
// The history decides, so a corrected policy file counts like weir policy rollback.
const undoTime = 31 * 24 * time.Hour

// pastLimit is an amount that a policy or its override allowed for a time. until is zero while it
// lasts.
type pastLimit struct {
	quota.Plan
	from, until time.Time
	// soft is set only for a policy.
	soft bool
}

// during reports whether a check of an account's period can have had the limit.
func (l pastLimit) during(a *quota.Account) bool {
	endedBefore := !l.until.IsZero() && !l.until.Add(reportMargin).After(a.Start)
	return a.End.IsZero() || (l.from.Before(a.End) && !endedBefore)
}

// undoneRaise is a limit of a soft quota between two lower ones.
type undoneRaise struct {
	pastLimit
	// meant is the higher of the lasting limits around it.
	meant quota.Amount
}

// undoneRaises finds them among the limits of a meter, which are newest first.
func undoneRaises(limits []pastLimit) (raises []undoneRaise) {
	byPolicy := map[string][]pastLimit{}
	for _, l := range limits {
		byPolicy[l.Policy] = append(byPolicy[l.Policy], l)
	}

	for _, history := range byPolicy {
		for i, l := range history {
			if meant := meantAmount(history, i); meant != l.Amount {
				raises = append(raises, undoneRaise{l, meant})
			}
		}
	}

	slices.SortFunc(raises, func(a, b undoneRaise) int { return b.from.Compare(a.from) })
	return raises
}

// meantAmount returns the amount at a position in one policy's history, without undone raises.
func meantAmount(history []pastLimit, i int) quota.Amount {
	amount := history[i].Amount
	later := i
	for later >= 0 && !history[later].Less(amount) {
		later--
	}
	earlier := i
	for earlier < len(history) && !history[earlier].Less(amount) {
		earlier++
	}

	switch {
	case later < 0, earlier == len(history), !history[earlier].soft:
		return amount
	case history[later].from.Sub(history[earlier].until) > undoTime:
		return amount
	case history[earlier].Less(history[later].Amount):
		return meantAmount(history, later)
	}
	return meantAmount(history, earlier)
}

// explains reports whether a check under the raise can have set a row's amount.
func (u undoneRaise) explains(r *Row, lasting []pastLimit) bool {
	if !u.during(&r.Account) || r.Record.Terms.At.Before(u.from.Add(-raisedMargin)) {
		return false
	}

	included := r.Included()
	onPlan := slices.ContainsFunc(r.latest(), func(p quota.Plan) bool { return p.Policy == u.Policy })
	if !onPlan { // they may have left it since
		return included == u.Amount &&
			!slices.ContainsFunc(lasting, func(l pastLimit) bool { return l.Amount == included && l.during(&r.Account) })
	}

	// A hard quota beside the soft one bounds what a check includes.
	bounded := slices.ContainsFunc(r.latest(), func(p quota.Plan) bool { return p.Policy != u.Policy && p.Amount == included })
	return included == u.Amount || (included.Less(u.Amount) && bounded)
}

// endedWith reports whether the raise has set the planned amount of a row whose period is over.
func (u undoneRaise) endedWith(r *Row) bool {
	if !u.from.Before(r.Account.End) || u.until.Before(r.Account.End) {
		return false
	}

	// A hard quota beside the soft one bounds the planned amount.
	inPlan := func(policy string) bool {
		return slices.ContainsFunc(r.latest(), func(p quota.Plan) bool { return p.Policy == policy })
	}
	bounded := r.Planned.Policy != u.Policy && inPlan(u.Policy) && inPlan(r.Planned.Policy) && r.Planned.Less(u.Amount)
	return r.Planned.Plan == u.Plan || bounded
}

// without returns the most that the policy was meant to include in a row's period.
func (u undoneRaise) without(r *Row, lasting []pastLimit) quota.Amount {
	amount := u.meant
	for _, l := range lasting {
		if l.Policy == u.Policy && l.during(&r.Account) {
			amount = higher(amount, l.Amount)
		}
	}
	return amount
}
