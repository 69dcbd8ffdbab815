package usage

import (
	"slices"
	"time"

	"github.com/weirhq/weir/quota"
)

// undoTime tells a mistake from a change of prices: a raise that ends sooner was taken back.
// The history decides, so a corrected policy file counts like weir policy rollback.
const undoTime = 31 * 24 * time.Hour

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

// explains reports whether a check under the raise can have set a completed entry's amount.
func (u undoneRaise) explains(e Entry, lasting []pastLimit) bool {
	if !u.during(&e.Account) || e.Record.Terms.At.Before(u.from.Add(-raisedMargin)) {
		return false
	}

	included := e.included()
	onPlan := slices.ContainsFunc(e.plans(), func(p quota.Plan) bool { return p.Policy == u.Policy })
	if !onPlan { // they may have left it since
		return included == u.Amount &&
			!slices.ContainsFunc(lasting, func(l pastLimit) bool { return l.Amount == included && l.during(&e.Account) })
	}

	// A hard quota beside the soft one bounds what a check includes.
	bounded := slices.ContainsFunc(e.plans(), func(p quota.Plan) bool { return p.Amount == included })
	return included == u.Amount || (included.Less(u.Amount) && bounded)
}

// without returns what a completed entry would include without the raise, given the other limits
// that the customer may have had under its policy.
func (u undoneRaise) without(e Entry, all []undoneRaise, others []pastLimit) quota.Amount {
	latest := slices.Clone(e.plans())
	for i, plan := range latest {
		if at := slices.IndexFunc(all, func(r undoneRaise) bool { return r.Plan == plan && r.during(&e.Account) }); at >= 0 {
			latest[i].Amount = all[at].meant
		}
	}

	amount := higher(u.meant, quota.Terms{Plans: latest}.Included())
	for _, l := range others {
		if l.Policy == u.Policy && l.during(&e.Account) {
			amount = higher(amount, l.Amount)
		}
	}
	return amount
}

func higher(a, b quota.Amount) quota.Amount {
	if a.Less(b) {
		return b
	}
	return a
}
