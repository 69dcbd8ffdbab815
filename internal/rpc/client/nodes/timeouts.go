package nodes

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/base/lazytimer"
	"github.com/weirhq/weir/internal/model/take"
)

// CheckTime is the time that a node is told it has for a check. The check may borrow from another region,
// which takes up to 300 ms. With less time, the node would overdraw or deny.
const CheckTime = 400 * time.Millisecond

// CorrectionTimeout allows for several round trips between regions.
const CorrectionTimeout = 3 * time.Second

// connectTimeout leaves time to try another node within one check.
const connectTimeout = 100 * time.Millisecond

// forCheck returns a context that tells a node to answer within CheckTime, but ends only at end.
// A late answer usually means that this process or the node was busy, and it is still a decision.
func forCheck(ctx context.Context, end time.Time) (context.Context, context.CancelFunc) {
	ctx, cancel := lazytimer.WithDeadline(ctx, end)
	if told := time.Now().Add(CheckTime); told.Before(end) {
		ctx = &earlyDeadline{ctx, take.Patience{Told: told, End: end}}
	}
	return ctx, cancel
}

// earlyDeadline reports a deadline before its end. Connect sends that deadline, and a node in this process plans by it.
type earlyDeadline struct {
	context.Context //nolint:containedctx,nolintlint // it is a context
	patience        take.Patience
}

func (c *earlyDeadline) Deadline() (time.Time, bool) { return c.patience.Told, true }

func (c *earlyDeadline) Value(key any) any {
	if key == (take.PatientKey{}) {
		return &c.patience
	}
	return c.Context.Value(key)
}
