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

// When a period starts, every customer's first check creates a record. Each step of their sync therefore
// handles a whole batch: one read, one call to each region, one update, and one report.

// syncFirsts has new records reported at once: the ledger may hold more of one that this region had lost.
func (k *Keeper) syncFirsts(ctx context.Context, jobs []job) {
	jobs = slices.Clone(jobs) // the queue still reads them
	for i := range jobs {
		jobs[i].urgent = true
	}
	ctx = batch.WithPatience(ctx, jobTick)
	if !k.peers.SyncsInBulk() || slices.ContainsFunc(k.Regions(), k.isSilent) {
		k.sync(ctx, jobs)
		return
	}
	var ready, others []job
	var sent []quota.Copy
	for i, read := range k.read(ctx, jobs) {
		if j := &jobs[i]; read.Err == nil && !j.newTerms && covers(&read.Value, &j.Record) {
			ready, sent = append(ready, *j), append(sent, read.Value)
		} else {
			others = append(others, *j)
		}
	}
	background.Parallel([]func(){
		func() { k.sync(ctx, others) },
		func() { k.sync(ctx, k.syncInBulk(ctx, ready, sent)) },
	}, func(_ int, run func()) { run() })
}

// syncInBulk is sync for jobs whose copies have been read. It returns those that a region has refused while it took others.
func (k *Keeper) syncInBulk(ctx context.Context, jobs []job, sent []quota.Copy) (refused []job) {
	if len(jobs) == 0 {
		return nil
	}
	usage, readAt := make([]quota.Usage, len(jobs)), time.Now()
	for i := range jobs {
		usage[i] = quota.Usage{Account: jobs[i].Account, Record: sent[i].Record}
	}
	replies, missing := k.exchangeInBulk(ctx, usage)
	var taken []int
	var updates []quota.Update
	for i := range jobs {
		if merged, complete := mergeReplies(sent[i].Record, replies, i); complete {
			taken, updates = append(taken, i), append(updates, k.updateAfterSync(jobs[i].Account, &sent[i], merged, missing))
		} else {
			refused = append(refused, jobs[i])
		}
	}
	for n, stored := range k.updateRecords(ctx, updates) {
		i := taken[n]
		k.concludeSync(&jobs[i], &syncResult{Copy: k.copyAfterSync(&updates[n], &sent[i], stored, readAt), missing: missing})
	}
	return refused
}

// bulkReply has one region's result for each record.
type bulkReply []report.Result[quota.Record]

// exchangeInBulk sends records to all other regions. It returns the replies, and the regions that took no record.
func (k *Keeper) exchangeInBulk(ctx context.Context, usage []quota.Usage) (replies []bulkReply, missing []string) {
	regions := cluster.Without(k.Regions(), k.self.Region)
	results := make([]report.Result[bulkReply], len(regions))
	background.Parallel(regions, func(i int, region string) {
		results[i].Value, results[i].Err = askRegion(ctx, k, region, syncTimeout, func(ctx context.Context) (bulkReply, error) {
			reply := k.peers.SyncQuotas(ctx, region, usage)
			if slices.ContainsFunc(reply, func(r report.Result[quota.Record]) bool { return r.Err == nil }) {
				return reply, nil
			}
			return nil, reply[0].Err
		})
	})
	for i, r := range results {
		if r.Err == nil {
			replies = append(replies, r.Value)
		} else {
			missing = append(missing, regions[i])
		}
	}
	return replies, k.withoutDrained(missing)
}

// mergeReplies merges element i of each reply into a record, and reports whether none was a failure.
func mergeReplies(record quota.Record, replies []bulkReply, i int) (merged quota.Record, complete bool) {
	for _, reply := range replies {
		if reply[i].Err != nil {
			return record, false
		}
		record = record.Merge(reply[i].Value)
	}
	return record, true
}
