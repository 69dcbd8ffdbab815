package round

import (
	"context"
	"time"

	"github.com/weirhq/weir/quota"
)

// lateAnswer is how long a call to another node of the region outlives its deadline. A busy node starts
// counting late and answers late, and the tokens in an answer that nobody reads would be lost.
const lateAnswer = 500 * time.Millisecond

// announced is a context that reports a deadline to the callee, but ends only with its parent.
type announced struct {
	context.Context //nolint:containedctx // it is a context
	deadline        time.Time
}

func (a announced) Deadline() (time.Time, bool) { return a.deadline, true }

// askNeighbour has another node borrow until the deadline, and waits until ctx ends.
// A later grant goes back into the bucket.
func (b *Borrower) askNeighbour(ctx context.Context, node string, loan quota.Loan, deadline time.Time) (Borrowed, error) {
	if ctx.Err() != nil {
		return Borrowed{}, ctx.Err()
	}

	type reply struct {
		answer Borrowed
		err    error
	}
	handover := make(chan reply) // unbuffered, so exactly one side has the tokens

	b.config.Work.Go(func() {
		call, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline.Add(lateAnswer))
		defer cancel()

		answer, err := b.config.Neighbour(announced{call, deadline}, node, loan)
		select {
		case handover <- reply{answer, err}:
		case <-ctx.Done():
			if answer.Granted && loan.Want > 0 {
				b.config.NewSource(loan).Return(context.WithoutCancel(ctx), Surplus{Tokens: loan.Want})
			}
		}
	})

	select {
	case r := <-handover:
		return r.answer, r.err
	case <-ctx.Done():
		return Borrowed{}, ctx.Err()
	}
}
