package policies

import (
	"fmt"
	"slices"

	"github.com/weirhq/weir/internal/model/fill"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

// fillNamed plans an apply. It warns of changes that look like a typo, or like the correction of one.
func (e *Editor) fillNamed(ids []string) fill.Planner {
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	return func(before, after quota.Set) (fill.Plan, error) {
		plan, err := e.planFills(after, ids)
		for _, r := range resizes(before, after) {
			_, filled := slices.BinarySearch(ids, r.is.ID)
			switch {
			case cutTenfold(r.was, r.is) && !r.is.Shadow:
				plan.Warnings = append(plan.Warnings, r.cutWarning())
			case cutTenfold(r.is, r.was) && r.recoversSlowly() && !filled:
				plan.Warnings = append(plan.Warnings, r.recoveryWarning())
			}
		}
		return plan, err
	}
}

// fillRaised plans a rollback that fills. Sliding logs need no fill, so login lockouts stay.
func (e *Editor) fillRaised(before, after quota.Set) (fill.Plan, error) {
	var ids []string
	for _, r := range resizes(before, after) {
		if r.raisesBucket() {
			ids = append(ids, r.is.ID)
		}
	}
	if len(ids) == 0 {
		return fill.Plan{Warnings: []string{"fill: this rollback raises no token bucket, so it fills none; weir policy fill ID fills any rate limit"}}, nil
	}
	return e.planFills(after, ids)
}

// adviseFill plans a plain rollback.
func adviseFill(before, after quota.Set) (plan fill.Plan, err error) {
	for _, r := range resizes(before, after) {
		if r.recoversSlowly() {
			plan.Warnings = append(plan.Warnings, r.recoveryWarning())
		}
	}
	return plan, nil
}

func (e *Editor) planFills(set quota.Set, ids []string) (fill.Plan, error) {
	plan := fill.Plan{Policies: ids}
	if len(ids) == 0 {
		return plan, nil
	}
	for _, id := range ids {
		switch p := set.Policy(id); {
		case p == nil:
			return plan, fmt.Errorf("%w: fill: there is no policy %.100q; weir policy list shows the ids", quota.ErrNotFound, id)
		case !fill.Possible(p):
			return plan, fmt.Errorf("%w: fill: policy %s is not a token bucket or sliding log; raise its limit, which applies at once, "+
				"or reset one subject with weir reset --policy %[2]s", quota.ErrInvalid, id)
		case p.MaxWait > 0:
			plan.Warnings = append(plan.Warnings, id+": checks that are in line keep their turns, and pass in addition to the filled bucket")
		}
	}
	if err := e.Fleet.Require(wire.FeatureFills); err != nil {
		return plan, fmt.Errorf("fill %w", err)
	}
	return plan, nil
}
