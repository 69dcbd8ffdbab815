package lua

import (
	"context"

	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
)

// reports is a Store as a report.Store.
type reports struct{ store *Store }

func (r reports) Read(ctx context.Context, accounts []quota.Account) []report.Result[quota.Copy] {
	results := make([]report.Result[quota.Copy], len(accounts))
	r.store.doInBackground(ctx, job{
		size:    len(accounts),
		key:     func(i int) string { return accounts[i].Key },
		command: func(i int) []any { return []any{"hgetall", accounts[i].Key} },
		done: func(i int, c *call) {
			results[i].Err = c.err
			if c.err == nil {
				results[i].Value, results[i].Err = r.store.copyIn(ctx, c, accounts[i])
			}
		},
	})
	return results
}

// markFields are the fields of record.lua that hold a receiver's version.
var markFields = map[report.Receiver]any{report.Regions: "y", report.Ledger: "z"}

func (r reports) Mark(ctx context.Context, by report.Receiver, sent []report.Sent) []report.Result[bool] {
	results := make([]report.Result[bool], len(sent))
	r.store.doInBackground(ctx, job{
		size: len(sent),
		key:  func(i int) string { return sent[i].Account.Key },
		command: func(i int) []any {
			return []any{"evalsha", markSHA, 1, sent[i].Account.Key, markFields[by], sent[i].Version.Writer, sent[i].Version.Changes}
		},
		done: func(i int, c *call) {
			if c.err != nil {
				results[i].Err = c.err
			} else if changed, ok := c.Val().(int64); ok {
				results[i].Value = changed == 1
			} else {
				results[i].Err = r.store.malformed(ctx, c)
			}
		},
	})
	return results
}

func (r reports) Update(ctx context.Context, updates []quota.Update) []report.Result[quota.Copy] {
	results := make([]report.Result[quota.Copy], len(updates))
	r.store.doInBackground(ctx, job{
		size:    len(updates),
		key:     func(i int) string { return updates[i].Account.Key },
		command: func(i int) []any { return updateCommand(&updates[i]) },
		done: func(i int, c *call) {
			results[i].Err = c.err
			if c.err == nil {
				results[i].Value, results[i].Err = r.store.updatedCopy(ctx, c, &updates[i])
			}
		},
	})
	return results
}
