package round

import "context"

// outcome is a round's answer to the waiters that it could not serve.
type outcome uint8

const (
	// inconclusive says that the round found too little, but some tokens are not accounted for. The check may overdraw.
	inconclusive outcome = iota
	// exhausted says that all regions together have too little.
	exhausted
	// askAgain says that a new round may find more.
	askAgain
)

// conclude answers the round's remaining waiters, or moves them to a new round.
func (r *round) conclude(ctx context.Context, got replies) {
	accounted := r.heardAll(got)
	if !accounted && r.plan.Kind != Batched { // a Batched reply may just be slow, so fetch notes its loss
		r.queue.noteLostReply()
	}
	if r.plan.Repays() && r.queue.lostReplyLately() {
		accounted = false
	}

	if r.missing() == 0 {
		return
	}

	if r.previous.concluded != nil {
		<-r.previous.concluded // that round may fetch enough for these waiters too
	}
	own := r.withdrawRefill(ctx)

	switch r.judge(got, own, accounted) {
	case askAgain:
		r.queue.moveWaiters(r, r.borrower.starter(ctx, r.loan))
	case inconclusive:
		r.borrower.beforeOverdraft(ctx, r.queue, r.loan)
		r.queue.deny(r, inconclusive)
	case exhausted:
		r.queue.deny(r, exhausted)
	}
}

// judge chooses the outcome from the replies of the lenders and of this region's copy.
// accounted says that no tokens can be in a region that was not heard, or in a lost reply.
func (r *round) judge(got replies, own Grant, accounted bool) outcome {
	storeFailed := own.Arrival == FromMemory || own.Arrival == Failed

	switch {
	case own.Whole:
		return exhausted
	case got.plenty: // earlier waiters took this round's tokens
		return askAgain
	case got.moving && !r.repeat.Load():
		return askAgain
	case got.moving && storeFailed && r.plan.Repays(): // tokens are frozen for a claim that the store cannot decide
		return inconclusive
	case !accounted:
		return inconclusive
	}
	return exhausted
}

// withdrawRefill serves the waiters with what this region's copy has gained since the round departed.
func (r *round) withdrawRefill(ctx context.Context) (own Grant) {
	endMove := r.queue.beginMove()
	defer endMove()

	if _, all := r.queue.missing(r); all > 0 {
		own = r.source.Withdraw(ctx, all)
		r.queue.receiveOwn(own)
	}
	return own
}
