package policystore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/weirhq/weir/internal/base/hidden"
	"github.com/weirhq/weir/internal/model/fill"
	"github.com/weirhq/weir/internal/model/mark"
	"github.com/weirhq/weir/quota"
)

// generationLength gives 30 bits. They are random, because a restored database repeats its revision numbers.
const generationLength = 6

type (
	plannerField = hidden.Field[fill.Planner]
	fillsField   = hidden.Field[fill.Rows]
)

func (c Change) planFills(before, after []quota.Policy) (fill.Plan, error) {
	if planner := hidden.Value[fill.Planner](c.plannerField); planner != nil {
		return planner(quota.Set{Policies: before}, quota.Set{Policies: after})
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
	return entries, fillsOf(rows).Add(ctx, r.Number, rand.Text()[:generationLength], ids)
}

func fillsOf(b Backend) fill.Rows {
	if rows, ok := hidden.Get[fill.Rows](b); ok {
		return rows
	}
	return noFills{}
}

type noFills struct{}

func (noFills) Add(context.Context, int64, string, []string) error {
	return fmt.Errorf("%w: this backend cannot fill a policy", errors.ErrUnsupported)
}

func (noFills) At(context.Context, int64) (mark.Generations, error) { return mark.Generations{}, nil }
