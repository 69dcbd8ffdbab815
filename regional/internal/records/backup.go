package records

import (
	"context"
	"slices"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// Most customers call one region, whose usage the others need not know while it is small: they
// are safe within their fractions. Such usage goes to one other region, as a backup, and every
// sync finds it there. See docs/adr/0049-small-usage-goes-to-one-region.md.

// backupRegion returns where a job's record goes instead of to all regions, if that is enough.
func (k *Keeper) backupRegion(j *job, c *quota.Copy) (region string, enough bool) {
	r := &c.Record
	own, wrote := r.Writers[c.Version.Writer]
	onlySpent := wrote && len(r.Writers) == 1 && own == quota.Counts{Spent: own.Spent} && r.Withdrawn == 0
	if !j.routine || !onlySpent || !r.Compared || r.Agreed == 0 || !k.peers.BacksUp() {
		return "", false
	}
	others := slices.DeleteFunc(cluster.Without(k.self.Active(), k.self.Region), k.isSilent)
	if len(others) < 2 {
		return "", false
	}
	return cluster.Pick(others, k.self.Region), true
}

// backUp is a sync with one region. It leaves Agreed as it is.
func (k *Keeper) backUp(ctx context.Context, account quota.Account, sent *quota.Copy, region string) (syncResult, error) {
	record, err := k.syncWith(ctx, region, quota.Usage{Account: account, Record: sent.Record}, syncTimeout)
	if err != nil {
		return syncResult{Copy: *sent, missing: []string{region}}, nil //nolint:nilerr // only the store's failure is an error
	}
	merged, err := k.updateRecord(ctx, quota.Update{Account: account, Merge: record, Synced: sent.Version})
	return syncResult{Copy: merged}, err
}

// mayHaveBackup reports whether some regions may lack usage of a record that others hold.
func mayHaveBackup(r *quota.Record) bool { return len(r.Writers) == 1 && r.Total().Spent > r.Agreed }

// needsLedger reports whether the ledger may hold usage that a sync did not find: all regions may
// have lost the record, or the only one that charged it and its backup may have.
func needsLedger(c *quota.Copy) bool {
	_, wrote := c.Record.Writers[c.Version.Writer]
	return !c.Record.Compared || len(c.Record.Writers) == 1 && !wrote
}
