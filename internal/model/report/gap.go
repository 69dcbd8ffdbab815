package report

import (
	"context"
	"slices"
	"time"
)

// Cause says why usage may be lost. The values are stored, and shown to operators.
type Cause string

// The causes of a gap.
const (
	NodeLost         Cause = "node-lost"
	QueueOverflow    Cause = "queue-overflow"
	RegionRemoved    Cause = "region-removed"
	DatabaseRestored Cause = "database-restored"
	DatabaseReplaced Cause = "database-replaced"
	RedisError       Cause = "redis-error"
	MemoryFull       Cause = "memory-full"
	RefundsLost      Cause = "refunds-lost"
)

// LossesApart is the pause after which the same cause is another loss.
const LossesApart = 5 * time.Minute

// Loss is one reason to believe that a region has lost the usage of a span. From is zero if it is not known.
type Loss struct {
	Span
	// ID and Opened are set by the store.
	ID     int64
	Opened time.Time
	Region string
	Cause  Cause
	// Node and Run name the process whose silence is the reason, if there is one.
	Node, Run string
	// Closed says that an operator has acknowledged the loss, or that the process has reported after all.
	Closed bool
}

// Gap is the open losses of a region that overlap.
type Gap struct {
	Span
	// ID is that of the newest loss, so that nobody acknowledges more than they have seen.
	ID     int64
	Region string
	Causes []string
	Losses []int64
}

// MayBillTooLittle reports whether the gap may lack charges.
func (g *Gap) MayBillTooLittle() bool { return g.hasCauseOtherThan(RefundsLost) }

// MayBillTooMuch reports whether the gap may lack refunds of charges that are billed.
func (g *Gap) MayBillTooMuch() bool { return g.hasCauseOtherThan(MemoryFull, DatabaseReplaced) }

func (g *Gap) hasCauseOtherThan(causes ...Cause) bool {
	return slices.ContainsFunc(g.Causes, func(c string) bool { return !slices.Contains(causes, Cause(c)) })
}

// Effect completes the sentence "bills may be".
func (g *Gap) Effect() string {
	switch {
	case !g.MayBillTooMuch():
		return "too low"
	case !g.MayBillTooLittle():
		return "too high"
	}
	return "too low or too high"
}

// LossStore keeps losses forever.
type LossStore interface {
	// AddLoss also starts a recovery in each of the regions, if the store has recoveries. They are detected when the loss is opened.
	AddLoss(ctx context.Context, l Loss, recoverIn []string) error
	// ExtendLoss makes a loss cover a span too. That gives it a new id, and opens it if it was closed meanwhile.
	// It returns quota.ErrConflict if another call has changed the id first.
	ExtendLoss(ctx context.Context, id int64, s Span) error
	Losses(ctx context.Context) ([]Loss, error)
	CloseLosses(ctx context.Context, ids []int64) error
}
