package round

import (
	"context"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// backgroundState describes a node's background request for a bucket: one for which no check waits.
// A node sends one at a time.
type backgroundState uint8

const (
	idle backgroundState = iota
	inFlight
	// repayNext says that a check has left a debt since the request was sent, so that another must follow.
	repayNext
)

// BorrowAhead refills this region's copy in the background, before a check like the loan's has to wait.
func (b *Borrower) BorrowAhead(loan quota.Loan) {
	q := b.queues.get(BucketOf(loan))
	if _, denied := q.cachedDenial(loan.Want); denied || !q.beginBackground() {
		return
	}

	loan.Want = 0
	b.sendBackground(q, loan, func(Borrowed) {})
}

// Probe borrows for a check that was denied without waiting, unless the answer is cached or
// another background request is in flight. The function then must put granted tokens back.
func (b *Borrower) Probe(loan quota.Loan, then func(Borrowed)) {
	q := b.queues.get(BucketOf(loan))
	if _, denied := q.cachedDenial(loan.Want); denied || !q.beginBackground() {
		return
	}

	b.sendBackground(q, loan, then)
}

// Repay has a round depart after this call, to pay the debt of this region's copy.
func (b *Borrower) Repay(loan quota.Loan) { b.repay(loan, 0) }

func (b *Borrower) repay(loan quota.Loan, retries int) {
	q := b.queues.get(BucketOf(loan))
	q.ranShort.Store(true)
	if q.swapBackground(repayNext) != idle {
		return
	}

	loan.Want = 0
	b.sendBackground(q, loan, func(answer Borrowed) {
		refused := !answer.Granted // the borrowing node had too many rounds, or did not answer
		if refused && retries < maxRetries && q.retrying.CompareAndSwap(false, true) {
			b.retryLater(retries, func() {
				q.retrying.Store(false)
				b.repay(loan, retries+1)
			})
		}
	})
}

// sendBackground sends the request of a caller that has taken the queue out of the state idle.
func (b *Borrower) sendBackground(q *queue, loan quota.Loan, then func(Borrowed)) {
	b.config.Work.Go(func() {
		background.Run(func() {
			if loan.Want == 0 { // unlike a probe, this request covers every debt so far
				q.swapBackground(inFlight)
			}

			wait := Wait{Regions: cluster.PeerTimeout(b.config.Self.Policy(loan.Policy)) / 2}
			then(b.Borrow(context.Background(), loan, wait))
		})

		if q.swapBackground(idle) == repayNext {
			b.Repay(loan)
		}
	})
}

// beginBackground moves from idle to inFlight. It reports false in any other state.
func (q *queue) beginBackground() bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	if q.background != idle {
		return false
	}
	q.background = inFlight
	return true
}

func (q *queue) swapBackground(next backgroundState) (before backgroundState) {
	q.mu.Lock()
	defer q.mu.Unlock()

	before = q.background
	q.background = next
	return before
}
