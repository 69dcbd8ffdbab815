package bill

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/control/paging"
)

// Review lists rows to review.
type Review struct {
	// Rows holds the first 1000, and Count counts all.
	Rows  []*Row
	Count int64
}

func (v *Review) consider(r *Row) {
	if !r.ToReview() {
		return
	}
	v.Count++
	if len(v.Rows) < paging.Max {
		v.Rows = append(v.Rows, r)
	}
}

// Review finds the selected rows to review. Without a period, it reads the running ones.
func (b *Book) Review(ctx context.Context, s Selection) (v Review, err error) {
	if err := b.ledger.Check(ctx, s); err != nil {
		return v, err
	}
	p, err := b.Planner(ctx)
	if err != nil {
		return v, err
	}

	err = b.walkPeriod(ctx, s, func(rows []*Row) error {
		_, err := p.Plan(ctx, rows)
		for _, r := range rows {
			v.consider(r)
		}
		return err
	})
	return v, err
}

// walkPeriod visits the selected period, or else the running ones.
func (b *Book) walkPeriod(ctx context.Context, s Selection, visit func([]*Row) error) error {
	if s.Period != "" {
		return b.ledger.Walk(ctx, s, visit)
	}
	s.ActiveAt = time.Now()
	return b.ledger.WalkSince(ctx, s, s.ActiveAt, visit)
}
