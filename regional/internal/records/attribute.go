package records

import (
	"context"
	"maps"
	"slices"

	"github.com/weirhq/weir/internal/model/mark"
	"github.com/weirhq/weir/quota"
)

// Asked notes that a decider has charged units for this region.
func (dc *Decider) Asked(account quota.Account, units int64) {
	if units > 0 {
		dc.attribute(account, mark.Update{Asked: units})
	}
}

// attribute tells the store whose usage a decider's charge is. The charges of a record share one update,
// since an update for each would crowd out the syncs that their checks wait for.
func (dc *Decider) attribute(account quota.Account, marks mark.Update) {
	dc.attributions.Update(func(open map[string]quota.Update) {
		earlier := open[account.Key].Marks
		marks.Asked += earlier.Asked
		marks.Served = marks.Served || earlier.Served
		open[account.Key] = quota.Update{Account: account, Marks: marks}
	})
}

// storeAttributions ignores a failure, which affects only the next minute's overdraft.
func (dc *Decider) storeAttributions(updates map[string]quota.Update) {
	byUpdates{dc.store}.Update(context.Background(), slices.Collect(maps.Values(updates)))
}
