package regional

import (
	"context"
	"errors"
	"slices"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/take"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/observe"
	"github.com/weirhq/weir/regional/internal/records"
)

// A store that answers too late has usually taken the costs, while the failure mode decided the check.
// When the reply arrives, the node makes the store agree with the answer that the caller got.

// lateCall is a call for a charge that timed out.
type lateCall struct {
	timeout *take.LateError
	cost    float64
}

func noteLateCall(group []*charge, failure error) {
	if late, ok := errors.AsType[*take.LateError](failure); ok {
		for _, c := range group {
			c.late = append(c.late, lateCall{late, c.entry.Cost})
		}
	}
}

// awaitsLateReply reports whether the charge's last failure is a late call.
func (c *charge) awaitsLateReply() bool {
	return len(c.late) > 0 && errors.Is(c.failure, c.late[len(c.late)-1].timeout)
}

// lateCalls corrects the stores when their replies arrive.
type lateCalls struct {
	charger *charger
	records *records.Keeper
	work    *background.Group
	metrics *observe.Metrics
}

// follow waits in the background for the late calls of a check that has its answer.
// A repeat may have found the marker of its own late call, whose charges must then stay.
func (lc *lateCalls) follow(k *check, result outcome) {
	for _, charges := range [...][]*charge{k.enforced, k.shadows, k.line} {
		for _, c := range charges {
			if len(c.late) > 0 && result != repeated {
				copied := *c
				lc.work.Go(func() { lc.correct(&copied, result) })
			}
		}
	}
}

func (lc *lateCalls) correct(c *charge, result outcome) {
	reliedOnLast := result == admitted && c.state == charged && c.source == ByFailure && c.awaitsLateReply()
	for i, call := range c.late {
		results, err := call.timeout.Await()
		known := err == nil || errors.Is(err, quota.ErrNotApplied)
		taken := err == nil && !slices.ContainsFunc(results, func(r quota.Result) bool { return !r.OK })
		relied := reliedOnLast && i == len(c.late)-1
		switch q := c.entry.Quota; {
		case call.cost == 0:
		case q == nil && taken && result == rejected:
			c.source, c.entry.Cost = ByStore, call.cost
			lc.charger.undoCharge(context.Background(), *c)
		case q == nil:
		case !known:
			lc.metrics.UnknownOutcomes.Inc()
		case taken && !relied:
			lc.records.Undo(context.Background(), q.Account, int64(call.cost))
		case relied && !taken:
			lc.records.Hold(q.Account, q.Terms, int64(call.cost))
		}
	}
}
