package policystore

import (
	"context"
	"crypto/rand"

	"github.com/weirhq/weir/internal/model/fill"
	"github.com/weirhq/weir/quota"
)

// generationLength gives 30 bits. They are random, because a restored database repeats its revision numbers.
const generationLength = 6

// Fills returns the generations of filled rate limits.
func (s *Store) Fills() fill.Rows { return s.rows.Fills() }

func (c Change) planFills(newest int64, before, after []quota.Policy) (fill.Plan, error) {
	if c.FillPlanner != nil {
		return c.FillPlanner(quota.Set{Revision: newest, Policies: before}, quota.Set{Policies: after})
	}
	return fill.Plan{}, nil
}

// addFills gives policies a new generation, and returns the audit entries for that.
func addFills(ctx context.Context, rows Backend, r Revision, ids []string) (entries []AuditEntry, err error) {
	if len(ids) == 0 {
		return nil, nil
	}
	for _, id := range ids {
		entries = append(entries, AuditEntry{Time: r.Time, Actor: r.Author, Kind: AuditPolicy, Action: "fill", Subject: id, Message: auditMessage(r)})
	}
	return entries, rows.Fills().Add(ctx, r.Number, rand.Text()[:generationLength], ids)
}
