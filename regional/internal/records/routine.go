package records

import (
	"context"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/batch"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// Most customers call one region, whose usage the others need not know while it is small: they are safe within
// their fractions. Such routine usage goes straight to the ledger, or else to one other region as a backup.
//
// Only the node whose check found the record marked queues it. Later checks leave it to that node, so every
// step that moves a mark must queue the record again if it has changed meanwhile. See docs/design/quota-records.md.

// maxUnboundedWait is how long usage that no limit bounds may wait for a slow ledger without a backup.
const maxUnboundedWait = 30 * time.Second

// queueRoutine queues a record of which so much is left, and whose unreported usage began at a time.
func (k *Keeper) queueRoutine(account quota.Account, left int64, since time.Time) {
	k.routine.add(job{Usage: quota.Usage{Account: account}, created: since})
	if left < 0 && k.ledger.HasLedger() {
		k.unbounded.add(jobFor(account, false))
	}
}

// changedSince queues a record that has changed after a version was read, if checks may have relied on that.
func (k *Keeper) changedSince(account quota.Account, sent *quota.Record, version quota.Version, readAt time.Time) {
	if spender, only := onlySpender(sent); only && spender == version.Writer && k.peers.AllowRoutine() {
		k.queueRoutine(account, sent.Remaining(account.Under(sent.Terms).Limit), readAt)
	}
}

// onlySpender returns the writer that has charged a record, if there is exactly one.
func onlySpender(r *quota.Record) (writer string, only bool) {
	for name, counts := range r.Writers {
		if counts.Spent > 0 && only {
			return "", false
		} else if counts.Spent > 0 {
			writer, only = name, true
		}
	}
	return writer, only
}

// mayBeRoutine reports whether some regions may lack usage of a record that its only spender has.
func mayBeRoutine(r *quota.Record) bool {
	_, only := onlySpender(r)
	return only && r.Total().Spent > r.Agreed
}

// needsNoSync reports whether the other regions can do without this region's changes to a record.
func (k *Keeper) needsNoSync(c *quota.Copy) bool {
	r := &c.Record
	if !report.IsRoutine(r, c.Version.Writer) || !k.peers.AllowRoutine() {
		return false
	}
	account := c.Account.Under(r.Terms)
	left, unagreed := r.Remaining(account.Limit), r.Total().Spent-r.Agreed
	knownToBeUsedUp := left+unagreed <= 0
	return (knownToBeUsedUp || 100*unagreed < left) && cluster.BorrowWait(k.self.Policy(account.Policy)) > 0
}

// isBehind reports whether a copy has changes that another copy needs.
func (k *Keeper) isBehind(c *quota.Copy) bool {
	if !k.ledger.HasLedger() {
		return c.Unsynced
	}
	return c.Unreported || (c.Unsynced && !k.needsNoSync(c))
}

func (k *Keeper) read(ctx context.Context, jobs []job) []report.Result[quota.Copy] {
	accounts := make([]quota.Account, len(jobs))
	for i := range jobs {
		accounts[i] = jobs[i].Account
	}
	return k.marks.Read(ctx, accounts)
}

// reportRoutine reads the records of routine jobs and delivers them.
func (k *Keeper) reportRoutine(ctx context.Context, jobs []job) {
	due := make([]job, 0, len(jobs))
	for i, read := range k.read(ctx, jobs) {
		switch j, c := jobs[i], &read.Value; {
		case read.Err != nil:
			k.syncs.retry(j)
		case c.Record.Empty():
			if at, expires := j.Account.Expires(); expires && time.Now().After(at) {
				k.routine.dropped(&jobs[i])
			}
		case !k.isBehind(c):
		case !k.needsNoSync(c):
			j.urgent = true
			k.syncs.add(j)
		default:
			due = append(due, routineJob(c, j.created))
		}
	}
	k.deliver(ctx, due)
}

func routineJob(c *quota.Copy, created time.Time) job {
	return job{Usage: usageOf(c.Account, c.Record), version: c.Version, backedUp: !c.Unsynced, created: created}
}

// deliver gives routine usage to the ledger. If that fails, the usage is backed up and waits with the other reports.
// It reports whether all of it has arrived or waits.
func (k *Keeper) deliver(ctx context.Context, jobs []job) (kept bool) {
	if len(jobs) > 0 && k.ledgerAnswers() {
		jobs, _ = k.sendReports(ctx, jobs)
	}
	k.backUp(ctx, jobs)
	kept = true
	if k.ledger.HasLedger() {
		for _, j := range jobs {
			kept = k.reports.add(j) && kept
		}
	}
	return kept
}

// backUpOverdue backs up the records without a bound that the ledger has not taken in time.
func (k *Keeper) backUpOverdue(ctx context.Context, jobs []job) {
	if k.routine.lag() < maxUnboundedWait-reportEvery {
		return
	}
	var due []job
	for i, read := range k.read(ctx, jobs) {
		if read.Err == nil && read.Value.Unreported {
			due = append(due, routineJob(&read.Value, jobs[i].created))
		}
	}
	k.backUp(ctx, due)
}

// backUp sends records to this region's backup, which is the same for all, so that they share a request. It leaves Agreed as it is.
func (k *Keeper) backUp(ctx context.Context, jobs []job) {
	jobs = slices.DeleteFunc(slices.Clone(jobs), func(j job) bool { return j.backedUp })
	if len(jobs) == 0 {
		return
	}
	replies, errs := make([]quota.Record, len(jobs)), make([]error, len(jobs))
	if others := slices.DeleteFunc(cluster.Without(k.self.Active(), k.self.Region), k.isSilent); len(others) > 0 {
		region, ctx := cluster.Pick(others, k.self.Region), batch.WithPatience(ctx, jobTick)
		background.Parallel(jobs, func(i int, j job) {
			replies[i], errs[i] = k.syncWith(ctx, region, quota.Usage{Account: j.Account, Record: j.Record}, syncTimeout)
		})
	} else if len(k.Regions()) > 1 {
		for i := range errs {
			errs[i] = quota.ErrUnavailable
		}
	}
	var sent []job
	var answers []quota.Record
	for i, j := range jobs {
		if errs[i] == nil {
			sent, answers = append(sent, j), append(answers, replies[i])
		} else {
			k.syncs.retry(job{Usage: quota.Usage{Account: j.Account}, created: j.created})
		}
	}
	for i, err := range k.acknowledge(ctx, report.Regions, sent, answers) {
		if err != nil {
			k.syncs.retry(job{Usage: quota.Usage{Account: sent[i].Account}, created: sent[i].created})
		}
	}
}
