package regional

import (
	"context"
	"errors"

	"github.com/weirhq/weir/quota"
)

// maxRecordUpdates bounds a node's concurrent record updates, so that a wave of syncs
// cannot fill the store's pipelines and push checks past their deadline.
const maxRecordUpdates = 16

func (l *Limiter) updateRecord(ctx context.Context, u quota.Update) (quota.Copy, error) {
	if l.quotas.store == nil {
		return quota.Copy{}, notApplied(errors.ErrUnsupported)
	}
	select {
	case l.quotas.updates <- struct{}{}:
	case <-ctx.Done():
		return quota.Copy{}, notApplied(ctx.Err())
	}
	defer func() { <-l.quotas.updates }()
	u.Region = l.Region
	return l.quotas.store.UpdateRecord(ctx, u)
}

// chargeRecord charges a cost that only has to fit the known total.
func (l *Limiter) chargeRecord(ctx context.Context, c quota.Charge, cost int64) (quota.Result, error) {
	if l.quotas.store == nil {
		return quota.Result{}, notApplied(errors.ErrUnsupported)
	}
	c.Region, c.Regions, c.Patient = l.Region, 1, true
	results, err := l.Take(ctx, []quota.Entry{{Key: c.Account.Key, Cost: float64(cost), Quota: &c}})
	if err != nil {
		return quota.Result{}, err
	}
	return results[0], nil
}

// addUnits charges units beyond any limit, or returns negative ones. It reports how many it applied.
func (l *Limiter) addUnits(ctx context.Context, account quota.Account, units int64) (applied int64, err error) {
	if units > 0 {
		applied = units
		_, err = l.chargeRecord(ctx, quota.Charge{Account: account, Force: true}, units)
	} else {
		var after quota.Copy
		after, err = l.updateRecord(ctx, quota.Update{Account: account, Return: -units})
		applied = -after.Returned
	}
	if err != nil && !errors.Is(err, quota.ErrNotApplied) {
		l.Metrics.unknownOutcomes.Inc()
	}
	return applied, err
}

// returnUnits gives back the charge of a request that did not pass, now or when the store is back.
func (l *Limiter) returnUnits(ctx context.Context, account quota.Account, units int64) quota.Record {
	after, err := l.updateRecord(ctx, quota.Update{Account: account, Return: units})
	if errors.Is(err, quota.ErrNotApplied) {
		l.quotas.replays.add(job{Usage: quota.Usage{Account: account}, units: -units})
	} else if err != nil {
		l.Metrics.unknownOutcomes.Inc()
	}
	// A charge that was large enough to be synced at once must be withdrawn at once.
	unagreed := after.Record.Total().Spent - after.Record.Agreed
	urgent := !account.Unlimited && 100*max(units, unagreed) >= after.Record.Remaining(account.Limit)-units
	l.quotas.syncs.add(job{Usage: quota.Usage{Account: account}, urgent: urgent})
	return after.Record
}
