package records

import (
	"context"
	"fmt"
	"math"
	"strings"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// Correct charges extra units, or returns negative ones, and reports how many it applied.
func (k *Keeper) Correct(ctx context.Context, account quota.Account, extra float64, soft bool) (float64, error) {
	before, err := k.updateRecord(ctx, quota.Update{Account: account})
	if err != nil {
		return 0, cluster.NotApplied(err)
	}
	if float64(before.Record.Used()) < -extra { // the check may have been charged in another region
		_, _ = k.syncAndRestore(ctx, account, int64(-extra))
	}
	applied, err := k.addUnits(ctx, account, int64(extra))
	if err != nil {
		return 0, err
	}
	// A correction of 1 % of what is left is known everywhere when the call returns.
	urgent := !soft && 100*math.Abs(extra) >= float64(before.Record.Remaining(account.Limit))
	if urgent {
		_, _ = k.syncRecord(ctx, account) // the queue tries again
	}
	k.syncs.add(job{Usage: quota.Usage{Account: account}, urgent: urgent || before.Record.Empty()})
	return float64(applied), nil
}

// Reset waives the current usage. Deleting the record would not work: other copies would restore it.
func (k *Keeper) Reset(ctx context.Context, account quota.Account) error {
	synced, err := k.syncAndRestore(ctx, account, 1)
	if err != nil || synced.Record.Empty() && len(synced.missing) == 0 {
		return err
	}
	if _, err := k.updateRecord(ctx, quota.Update{Account: account, Merge: quota.Record{Waived: synced.Record.Used()}}); err != nil {
		return err
	}
	k.syncs.add(job{Usage: quota.Usage{Account: account}, urgent: true})
	if synced, err = k.syncRecord(ctx, account); err == nil && len(synced.missing) > 0 {
		return fmt.Errorf("no answer from region %s", strings.Join(synced.missing, ", "))
	}
	return err
}

// Read returns a record as all regions know it, and the regions that did not answer.
func (k *Keeper) Read(ctx context.Context, account quota.Account) (record quota.Record, missing []string, err error) {
	synced, err := k.syncAndRestore(ctx, account, 1)
	return synced.Record, synced.missing, err
}
