package usage

import (
	"context"
	"time"
)

// DeliverDue and Prune run the jobs of Run once, at a time that the test chooses.

func (l *Ledger) DeliverDue(ctx context.Context, now time.Time) error { return l.deliverDue(ctx, now) }

func (l *Ledger) Prune(ctx context.Context, now time.Time) error { return l.prune(ctx, now) }
