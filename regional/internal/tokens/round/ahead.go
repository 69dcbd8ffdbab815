package round

import (
	"context"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// A node has one request per key in flight for which no check waits.

// BorrowAhead refills this region's copy in the background, before a check like the loan's has to wait.
func (b *Borrower) BorrowAhead(loan quota.Loan) {
	q := b.queues.get(BucketOf(loan))
	if _, exhausted := q.cachedDenial(loan.Want); !exhausted {
		loan.Want = 0
		b.inBackground(q, loan, func(Borrowed) {})
	}
}

// Repay has a round depart after this call, to pay the debt of this region's copy.
func (b *Borrower) Repay(loan quota.Loan) { b.repay(loan, 0) }

func (b *Borrower) repay(loan quota.Loan, retries int) {
	q := b.queues.get(BucketOf(loan))
	q.ranShort.Store(true)
	q.overdrawn.Store(true)
	loan.Want = 0
	b.inBackground(q, loan, func(answer Borrowed) {
		// The borrowing node had too many rounds, or did not answer.
		if !answer.Granted && retries < maxRetries && q.retrying.CompareAndSwap(false, true) {
			b.retryLater(retries, func() {
				q.retrying.Store(false)
				b.repay(loan, retries+1)
			})
		}
	})
}

// Probe borrows for a check that was denied without waiting, unless the answer is cached or another request is in flight.
// then must return the tokens that are granted.
func (b *Borrower) Probe(loan quota.Loan, then func(Borrowed)) {
	q := b.queues.get(BucketOf(loan))
	if _, exhausted := q.cachedDenial(loan.Want); !exhausted {
		b.inBackground(q, loan, then)
	}
}

func (b *Borrower) inBackground(q *queue, loan quota.Loan, then func(Borrowed)) {
	if !q.inBackground.CompareAndSwap(false, true) {
		return
	}
	b.config.Work.Go(func() {
		background.Run(func() {
			if loan.Want == 0 {
				q.overdrawn.Store(false)
			}
			then(b.Borrow(context.Background(), loan, Wait{Regions: cluster.PeerTimeout(b.config.Self.Policy(loan.Policy)) / 2}))
		})
		q.inBackground.Store(false)
		if q.overdrawn.Load() {
			b.Repay(loan)
		}
	})
}
