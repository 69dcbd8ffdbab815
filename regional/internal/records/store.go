package records

import (
	"context"
	"errors"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/hidden"
	"github.com/weirhq/weir/internal/model/mark"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// maxRecordUpdates bounds a node's concurrent record updates, so that a wave of syncs
// cannot fill the store's pipelines and push checks past their deadline.
const maxRecordUpdates = 16

const (
	// maxBulkUpdates does the same for batches, each of which gives a shard a few updates at a time.
	maxBulkUpdates = 2
	// bulkWait is how long a batch waits for its turn. Those before it may wait for a shard that hangs, and a check for this one.
	bulkWait = 100 * time.Millisecond
)

// updateRecords applies many updates that return no units.
func (k *Keeper) updateRecords(ctx context.Context, updates []quota.Update) []report.Result[quota.Copy] {
	if len(updates) == 0 {
		return nil
	}
	select {
	case k.bulkUpdates <- struct{}{}:
	case <-time.After(bulkWait):
		return byUpdates{k}.Update(ctx, updates)
	}
	defer func() { <-k.bulkUpdates }()
	for i := range updates {
		updates[i].Region = k.self.Region
	}
	return k.marks.Update(ctx, updates)
}

func (k *Keeper) updateRecord(ctx context.Context, u quota.Update) (quota.Copy, error) {
	if k.store == nil {
		return quota.Copy{}, cluster.NotApplied(errors.ErrUnsupported)
	}
	select {
	case k.updates <- struct{}{}:
	case <-ctx.Done():
		return quota.Copy{}, cluster.NotApplied(ctx.Err())
	}
	defer func() { <-k.updates }()
	u.Region = k.self.Region
	c, err := k.store.UpdateRecord(ctx, u)
	if err == nil && u.Return > 0 {
		k.sawRecord(u.Account, c.Record)
	}
	return c, err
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
type byUpdates struct{ keeper *Keeper }

func (s byUpdates) Read(ctx context.Context, accounts []quota.Account) []report.Result[quota.Copy] {
	results := make([]report.Result[quota.Copy], len(accounts))
	background.Parallel(accounts, func(i int, a quota.Account) {
		results[i].Value, results[i].Err = s.keeper.updateRecord(ctx, quota.Update{Account: a})
	})
	return results
}

func (s byUpdates) Mark(ctx context.Context, by report.Receiver, sent []report.Sent) []report.Result[bool] {
	results := make([]report.Result[bool], len(sent))
	background.Parallel(sent, func(i int, one report.Sent) {
		c, err := s.keeper.updateRecord(ctx, acknowledgement(by, one, quota.Record{}))
		results[i] = changedAfter(by, report.Result[quota.Copy]{Value: c, Err: err})
	})
	return results
}

func (s byUpdates) Update(ctx context.Context, updates []quota.Update) []report.Result[quota.Copy] {
	results := make([]report.Result[quota.Copy], len(updates))
	background.Parallel(updates, func(i int, u quota.Update) { results[i].Value, results[i].Err = s.keeper.updateRecord(ctx, u) })
	return results
}

func (k *Keeper) correctRecord(ctx context.Context, c quota.Correction) (quota.Corrected, error) {
	store, ok := k.store.(CorrectionStore)
	if !ok {
		return quota.Corrected{}, cluster.NotApplied(errors.ErrUnsupported)
	}
	c.Region = k.self.Region
	defer k.readChanged(ctx, c.Account)
	return store.CorrectRecord(ctx, c)
}

// chargeRecord charges a cost that only has to fit the known total.
func (k *Keeper) chargeRecord(ctx context.Context, c quota.Charge, cost int64) (quota.Result, error) {
	if k.store == nil {
		return quota.Result{}, cluster.NotApplied(errors.ErrUnsupported)
	}
	c.Region, c.Regions, c.Patient = k.self.Region, 1, true
	hidden.Set(&c, mark.Wanted{Marks: true})
	results, err := k.store.Take(ctx, []quota.Entry{{Key: c.Account.Key, Cost: float64(cost), Quota: &c}})
	if err != nil {
		return quota.Result{}, err
	}
	result := results[0][0]
	if writer := hidden.Value[mark.Charge](result.Receipt).Writer; result.OK && writer != "" {
		k.sawRecord(c.Account, quota.Record{Writers: map[string]quota.Counts{writer: result.Receipt.Own}, Terms: c.Terms})
	}
	return result, nil
}

// addUnits charges units beyond any limit, or returns negative ones. It reports how many it applied.
func (k *Keeper) addUnits(ctx context.Context, account quota.Account, units int64) (applied int64, err error) {
	if units > 0 {
		applied = units
		_, err = k.chargeRecord(ctx, quota.Charge{Account: account, Force: true}, units)
	} else {
		var after quota.Copy
		after, err = k.updateRecord(ctx, quota.Update{Account: account, Return: -units})
		applied = -after.Returned
	}
	if err != nil && !errors.Is(err, quota.ErrNotApplied) {
		k.metrics.UnknownOutcomes.Inc()
	}
	return applied, err
}

// Undo gives back the charge of a request that did not pass, now or when the store is back.
func (k *Keeper) Undo(ctx context.Context, account quota.Account, units int64) quota.Record {
	after, err := k.updateRecord(ctx, quota.Update{Account: account, Return: units})
	if errors.Is(err, quota.ErrNotApplied) {
		k.replays.add(job{Usage: quota.Usage{Account: account}, returns: units})
	} else if err != nil {
		k.metrics.UnknownOutcomes.Inc()
	}
	// A charge that was large enough to be synced at once must be withdrawn at once.
	unagreed := after.Record.Total().Spent - after.Record.Agreed
	urgent := !account.Unlimited && 100*max(units, unagreed) >= after.Record.Remaining(account.Limit)-units
	// So must one that waited for another region: a sync from elsewhere may have read and reported it meanwhile.
	urgent = urgent || !account.At.IsZero() && time.Since(account.At) >= jobTick
	k.syncs.add(jobFor(account, urgent))
	return after.Record
}
