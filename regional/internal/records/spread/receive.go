package spread

import (
	"context"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
)

// Receive merges the records of another region into this one's copies, and returns the results.
func (s *Spreader) Receive(ctx context.Context, timing report.Timing, usage []quota.Usage) []report.Result[quota.Record] {
	updates := make([]quota.Update, len(usage))
	for i := range usage {
		u := &usage[i]
		updates[i] = quota.Update{Account: u.Account, Merge: u.Record}
		updates[i].Merge.Compared = u.Record.Compared && !s.lostWriter(&u.Record, "")
	}
	stored := s.store.UpdateAll(ctx, timing, updates)

	var lost []*report.Result[quota.Copy]
	for i := range stored {
		if stored[i].Err == nil && s.lacksOwnUsage(&stored[i].Value) {
			lost = append(lost, &stored[i])
		}
	}
	background.Parallel(lost, func(_ int, r *report.Result[quota.Copy]) {
		_, r.Err = s.restore(ctx, &r.Value, s.ledger.Ask(ctx, r.Value.Account))
	})

	results := make([]report.Result[quota.Record], len(usage))
	for i := range usage {
		s.Queue(usage[i].Account, s.stateAfterReceiving(&usage[i], &stored[i]))
		results[i] = report.Result[quota.Record]{Value: stored[i].Value.Record, Err: stored[i].Err}
	}
	return results
}

// stateAfterReceiving returns the state in which another region's sync leaves this one's copy.
func (s *Spreader) stateAfterReceiving(u *quota.Usage, stored *report.Result[quota.Copy]) State {
	merged := &stored.Value

	// After a withdrawal, usage that was small beside the grant may no longer be.
	if r := &merged.Record; r.Withdrawn > 0 && report.SpentIn(r, s.self.Region) > 0 && MayBeRoutine(r) {
		return Urgent
	}

	// A new life or a lowered limit leaves a copy unsynced that no check has changed.
	if inDoubt := merged.Unsynced && merged.Version.Changes == 0; stored.Err == nil && (u.Handover || inDoubt) {
		return Changed
	}
	return Spread
}
