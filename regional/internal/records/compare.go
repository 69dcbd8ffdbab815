package records

import (
	"context"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// maxLedgerReads bounds the reads that checks wait for, so that a flood of new keys cannot swamp the coordinators.
const maxLedgerReads = 32

// HasOtherCopies reports whether a record that this region lacks can exist elsewhere.
func (k *Keeper) HasOtherCopies() bool { return len(k.Regions()) > 1 || k.ledger.HasLedger() }

// Compare restores a record that the store may have lost. It asks the other regions, and waits for
// the ledger only if that may know more. The record counts as compared even if some did not answer.
func (k *Keeper) Compare(ctx context.Context, account quota.Account) error {
	_, err := k.comparisons.join(ctx, k.work, account.Key, func(ctx context.Context, _ func()) (syncResult, error) {
		fromLedger := make(chan quota.Record, 1)
		k.work.Go(func() {
			defer close(fromLedger)
			record, _ := k.readLedger(ctx, account)
			fromLedger <- record
		})
		synced, err := k.syncRecord(ctx, account)
		if err != nil || !needsLedger(&synced.Copy) {
			return synced, err
		}
		update := quota.Update{Account: account, Merge: <-fromLedger}
		update.Merge.Compared = true
		synced.Copy, err = k.updateRecord(ctx, update)
		return synced, err
	})
	return err
}

// readLedger returns the ledger's copy, if it answers in time. It does not try while reports fail.
func (k *Keeper) readLedger(ctx context.Context, account quota.Account) (record quota.Record, answered bool) {
	if !k.ledgerAnswers() {
		return record, false
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.PeerTimeout(nil))
	defer cancel()
	select {
	case k.ledgerReads <- struct{}{}:
	case <-ctx.Done():
		return record, false
	}
	defer func() { <-k.ledgerReads }()
	records, err := k.ledger.ReportUsage(ctx, []quota.Usage{{Account: account}})
	if err != nil || len(records) != 1 {
		return record, false
	}
	return records[0], true
}

func (k *Keeper) ledgerAnswers() bool { return k.ledger.HasLedger() && !k.ledgerDown.Load() }

// syncAndRestore is syncRecord that also asks the ledger if that may know more, or the record has less usage than expected.
func (k *Keeper) syncAndRestore(ctx context.Context, account quota.Account, expected int64) (syncResult, error) {
	synced, err := k.syncRecord(ctx, account)
	if err != nil || !needsLedger(&synced.Copy) && synced.Record.Used() >= expected {
		return synced, err
	}
	if record, answered := k.readLedger(ctx, account); answered {
		record.Compared = true
		synced.Copy, err = k.updateRecord(ctx, quota.Update{Account: account, Merge: record})
	}
	return synced, err
}
