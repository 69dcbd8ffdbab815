package records

import (
	"context"
	"errors"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/mark"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/internal/model/take"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// maxRecordUpdates bounds a node's concurrent record updates, so that a wave of syncs
// cannot fill the store's pipelines and push checks past their deadline.
const maxRecordUpdates = 16

const (
	// maxBulkUpdates does the same for batches, each of which gives a shard a few updates at a time.
	maxBulkUpdates = 2
	// maxSpreadUpdates is for batches that spread their work, and so take longer.
	maxSpreadUpdates = 8
	// bulkWait is how long a batch waits for its turn. Those before it may wait for a shard that hangs, and a check for this one.
	bulkWait = 100 * time.Millisecond
)

// ownCopies reads and changes the records in this region's store, and has the node remember each change of usage.
type ownCopies struct {
	node

	backend                             Store
	marks                               report.Store
	recent                              *recent
	ledger                              *ledgerLink
	updates, bulkUpdates, spreadUpdates chan struct{}
}

// updateAll applies many updates that return no units.
func (o *ownCopies) updateAll(ctx context.Context, updates []quota.Update) []report.Result[quota.Copy] {
	if len(updates) <= 1 {
		return byUpdates{o}.Update(ctx, updates)
	}
	turns := o.spreadUpdates
	if !report.Spreads(ctx) || len(turns) == cap(turns) {
		ctx, turns = report.WithSpread(ctx, false), o.bulkUpdates
	}
	select {
	case turns <- struct{}{}:
	case <-time.After(bulkWait):
		return byUpdates{o}.Update(ctx, updates)
	}
	defer func() { <-turns }()
	for i := range updates {
		updates[i].Region = o.self.Region
	}
	return o.marks.Update(ctx, updates)
}

func (o *ownCopies) update(ctx context.Context, u quota.Update) (quota.Copy, error) {
	if o.backend == nil {
		return quota.Copy{}, cluster.NotApplied(errors.ErrUnsupported)
	}
	select {
	case o.updates <- struct{}{}:
	case <-ctx.Done():
		return quota.Copy{}, cluster.NotApplied(ctx.Err())
	}
	defer func() { <-o.updates }()
	u.Region = o.self.Region
	c, err := o.backend.UpdateRecord(ctx, u)
	if err == nil && u.Return > 0 {
		o.recent.sawRecord(u.Account, c.Record)
	} else if u.Return > 0 { // a merge can be repeated
		o.followFailure(u.Account, err)
	}
	return c, err
}

// noteFailure opens a gap if the store has rejected a change of usage. It may have applied it, so it must not get it again.
func (o *ownCopies) noteFailure(account quota.Account, err error) {
	if errors.Is(err, take.ErrRejected) && !errors.Is(err, quota.ErrNotApplied) {
		since := earliest(account.At, time.Now())
		if time.Since(since) > scanPause { // the account is that of an old check, which this call corrects
			since = time.Now().Add(-scanPause)
		}
		o.ledger.NoteLoss(report.RedisError, since)
	}
}

// followFailure is noteFailure that also waits for the late reply to an update.
func (o *ownCopies) followFailure(account quota.Account, err error) {
	if late, ok := errors.AsType[*take.LateUpdateError](err); ok {
		o.work.Go(func() { o.noteFailure(account, late.Await(o.work.Context())) })
	} else {
		o.noteFailure(account, err)
	}
}

// acknowledgement returns the update that merges a receiver's reply, and notes which version the receiver has.
func acknowledgement(by report.Receiver, sent report.Sent, reply quota.Record) quota.Update {
	if by == report.Ledger {
		return quota.Update{Account: sent.Account, Merge: reply, Reported: sent.Version}
	}
	return quota.Update{Account: sent.Account, Merge: reply, Synced: sent.Version}
}

// changedAfter turns the result of an acknowledgement into that of report.Store.Mark.
func changedAfter(by report.Receiver, stored report.Result[quota.Copy]) report.Result[bool] {
	if by == report.Ledger {
		return report.Result[bool]{Value: stored.Value.Unreported, Err: stored.Err}
	}
	return report.Result[bool]{Value: stored.Value.Unsynced, Err: stored.Err}
}

// byUpdates is the report.Store of a store that has none.
type byUpdates struct{ store *ownCopies }

func (s byUpdates) Read(ctx context.Context, accounts []quota.Account) []report.Result[quota.Copy] {
	results := make([]report.Result[quota.Copy], len(accounts))
	background.Parallel(accounts, func(i int, a quota.Account) {
		results[i].Value, results[i].Err = s.store.update(ctx, quota.Update{Account: a})
	})
	return results
}

func (s byUpdates) Mark(ctx context.Context, by report.Receiver, sent []report.Sent) []report.Result[bool] {
	results := make([]report.Result[bool], len(sent))
	background.Parallel(sent, func(i int, one report.Sent) {
		c, err := s.store.update(ctx, acknowledgement(by, one, quota.Record{}))
		results[i] = changedAfter(by, report.Result[quota.Copy]{Value: c, Err: err})
	})
	return results
}

func (s byUpdates) Update(ctx context.Context, updates []quota.Update) []report.Result[quota.Copy] {
	results := make([]report.Result[quota.Copy], len(updates))
	background.Parallel(updates, func(i int, u quota.Update) { results[i].Value, results[i].Err = s.store.update(ctx, u) })
	return results
}

func (o *ownCopies) correct(ctx context.Context, c quota.Correction) (quota.Corrected, error) {
	store, ok := o.backend.(CorrectionStore)
	if !ok {
		return quota.Corrected{}, cluster.NotApplied(errors.ErrUnsupported)
	}
	c.Region = o.self.Region
	c.Wanted = mark.Wanted{Marks: true}
	result, err := store.CorrectRecord(ctx, c)
	switch after := result.After; {
	case c.Units == 0:
	case err != nil:
		o.followFailure(c.Account, err)
	case after != nil:
		o.recent.sawRecord(c.Account, *after)
	}
	result.After = nil
	return result, err
}

// giveBack returns units. It first merges what the node remembers, since the store may have lost their charge.
func (o *ownCopies) giveBack(ctx context.Context, account quota.Account, units int64) (quota.Copy, error) {
	return o.update(ctx, quota.Update{Account: account, Merge: o.recent.record(account.Key), Return: units})
}

// charge charges a cost that only has to fit the known total.
func (o *ownCopies) charge(ctx context.Context, c quota.Charge, cost int64) (quota.Result, error) {
	if o.backend == nil {
		return quota.Result{}, cluster.NotApplied(errors.ErrUnsupported)
	}
	c.Region, c.Regions, c.Patient = o.self.Region, 1, true
	c.Wanted = mark.Wanted{Marks: true}
	results, err := o.backend.Take(ctx, []quota.Entry{{Key: c.Account.Key, Cost: float64(cost), Quota: &c}})
	if err != nil {
		o.noteFailure(c.Account, err)
		return quota.Result{}, err
	}
	result := results[0][0]
	if result.OK {
		o.recent.sawCharge(&c, &result.Receipt)
	}
	return result, nil
}

// addUnits charges units beyond any limit, or returns negative ones. It reports how many it applied.
func (o *ownCopies) addUnits(ctx context.Context, account quota.Account, units int64) (applied int64, err error) {
	if units > 0 {
		applied = units
		_, err = o.charge(ctx, quota.Charge{Account: account, Force: true}, units)
		if late, ok := errors.AsType[*take.LateError](err); ok {
			o.work.Go(func() {
				_, err := late.Await(o.work.Context())
				o.noteFailure(account, err)
			})
		}
	} else {
		var after quota.Copy
		after, err = o.giveBack(ctx, account, -units)
		applied = -after.Returned
	}
	if err != nil && !errors.Is(err, quota.ErrNotApplied) {
		o.metrics.UnknownOutcomes.Inc()
	}
	return applied, err
}

func (o *ownCopies) read(ctx context.Context, jobs []job) []report.Result[quota.Copy] {
	accounts := make([]quota.Account, len(jobs))
	for i := range jobs {
		accounts[i] = jobs[i].Account
	}
	return o.marks.Read(ctx, accounts)
}
