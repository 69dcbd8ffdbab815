package round

import (
	"context"
	"time"
)

// A debt that is unpaid for lack of replies gets maxRetries further rounds, after delays that double from
// firstRetry. Otherwise its subject would pay it at the next visit, when the bucket should long be full.
const (
	maxRetries = 5
	firstRetry = 2 * time.Second
)

// payDebt offers a lender's tokens for the debt of this region's copy, and returns those that are left.
func (r *round) payDebt(ctx context.Context, g Grant) (rest float64) {
	pays := g.Tokens > 0 && r.plan.Repays() && (g.Arrival == Late || r.queue.inDebt())
	if !pays {
		return g.Tokens
	}

	own := r.source.Pay(ctx, g.Tokens)
	if own.Arrival != InTime {
		r.unsettled.Store(true)
	}

	rest = own.Tokens
	own.Tokens = 0
	r.queue.receiveOwn(own)
	return rest
}

// followUp ends the round, and starts another if that can pay more of this region's debt.
func (r *round) followUp(ctx context.Context, got replies) {
	mayOwe := r.plan.Repays() && !r.whole.Load() // the whole bucket has nobody to borrow from
	unpaid := mayOwe && got.tokens < r.plan.Debt-epsilon
	repeat := unpaid && r.leftTokensBehind(got) && !r.repeat.Load()

	if unpaid && !repeat {
		r.borrower.config.Work.Sleep(r.queue.pause())

		// Over a slow link, more tokens may be on their way. The next round would fetch the same debt again.
		if r.queue.lateReplySince(r.departed) {
			r.requests.Wait()
		}
	}

	missed := r.queue.enterOver(r)
	lacksReplies := (unpaid && !r.heardAll(got)) || (mayOwe && r.unsettled.Load())

	switch {
	case missed && mayOwe:
		r.startNext(ctx, repeat, 0)
	case repeat:
		r.startNext(ctx, true, r.retries)
	case lacksReplies && r.retries < maxRetries:
		r.borrower.retryLater(r.retries, func() {
			if r.queue.isLatest(r) {
				r.startNext(ctx, false, r.retries+1)
			}
		})
	}
}

// leftTokensBehind reports whether the lenders may have tokens that were frozen, or that the plan did not ask for.
func (r *round) leftTokensBehind(got replies) bool {
	return got.moving || r.plan.Repayment == Exclusive || (r.plan.Repayment == Modest && got.answered > 0)
}

// startNext starts a round without waiters, unless one is in flight.
func (r *round) startNext(ctx context.Context, repeat bool, retries int) {
	ahead := r.loan
	ahead.Want = 0

	r.queue.backgroundRound(func(next *round) {
		next.retries = retries
		next.repeat.Store(repeat)
		r.borrower.starter(ctx, ahead)(next)
	})
}

// retryLater runs a retry after a delay that doubles with each earlier retry, unless the node stops.
func (b *Borrower) retryLater(earlier int, retry func()) {
	b.config.Work.After(firstRetry<<earlier, func() {
		if b.config.Work.Context().Err() == nil {
			retry()
		}
	})
}
