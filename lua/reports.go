package lua

import (
	"context"
	"maps"
	"slices"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
)

// maxBackground is the most commands of one background job that a check finds ahead of it.
const maxBackground = 16

// reports is a Store as a report.Store.
type reports struct{ store *Store }

func (r reports) Read(ctx context.Context, accounts []quota.Account) []report.Result[quota.Copy] {
	calls := make([]*call, len(accounts))
	for i := range accounts {
		calls[i] = newCall(ctx, accounts[i].Key, "hgetall", accounts[i].Key)
	}
	r.store.doInBackground(ctx, calls)
	results := make([]report.Result[quota.Copy], len(calls))
	for i, c := range calls {
		if results[i].Err = c.err; c.err == nil {
			results[i].Value, results[i].Err = r.store.copyIn(ctx, c, accounts[i])
		}
	}
	return results
}

// markFields are the fields of record.lua that hold a receiver's version.
var markFields = map[report.Receiver]any{report.Regions: "y", report.Ledger: "z"}

func (r reports) Mark(ctx context.Context, by report.Receiver, sent []report.Sent) []report.Result[bool] {
	calls := make([]*call, len(sent))
	for i := range sent {
		key, version := sent[i].Account.Key, sent[i].Version
		calls[i] = newCall(ctx, key, "evalsha", markSHA, 1, key, markFields[by], version.Writer, version.Changes)
	}
	r.store.doInBackground(ctx, calls)
	results := make([]report.Result[bool], len(calls))
	for i, c := range calls {
		if c.err != nil {
			results[i].Err = c.err
		} else if changed, ok := c.Val().(int64); ok {
			results[i].Value = changed == 1
		} else {
			results[i].Err = r.store.malformed(ctx, c)
		}
	}
	return results
}

func (r reports) Update(ctx context.Context, updates []quota.Update) []report.Result[quota.Copy] {
	calls := make([]*call, len(updates))
	for i := range updates {
		calls[i] = newCall(ctx, updates[i].Account.Key, updateCommand(&updates[i])...)
	}
	r.store.doInBackground(ctx, calls)
	results := make([]report.Result[quota.Copy], len(calls))
	for i, c := range calls {
		if results[i].Err = c.err; c.err == nil {
			results[i].Value, results[i].Err = r.store.updatedCopy(ctx, c, &updates[i])
		}
	}
	return results
}

// doInBackground runs patient calls, a few at a time on each shard, so that a shard that hangs costs one timeout.
func (s *Store) doInBackground(ctx context.Context, calls []*call) {
	byShard := map[*shard][]*call{}
	for _, c := range calls {
		sh := s.shardOf(ctx, c.key)
		byShard[sh] = append(byShard[sh], c)
	}
	background.Parallel(slices.Collect(maps.Values(byShard)), func(_ int, calls []*call) { s.doInTurn(ctx, calls) })
}

// doInTurn runs the calls of one shard. After a few that all failed, the rest get the same error.
func (s *Store) doInTurn(ctx context.Context, calls []*call) {
	var outage error
	for few := range slices.Chunk(calls, maxBackground) {
		for _, c := range few {
			c.patient, c.err = true, outage
		}
		if outage == nil && s.do(ctx, few...) != nil && !slices.ContainsFunc(few, func(c *call) bool { return c.err == nil }) {
			outage = few[0].err
		}
	}
}
