package parts

import (
	"context"

	"github.com/weirhq/weir/internal/model/home"
)

// Relay refills this region's part after a loan, from the regions that the borrower cannot reach.
// Nobody takes over the refill of a region that others still hear, so the borrower would lack it
// for as long as its link is broken. own is the level after the loan.
func (k *Keeper) Relay(b Bucket, borrower string, own Level) {
	lenders := k.self.HiddenFrom(borrower)
	room := own.Share*b.Capacity - own.Left
	if len(lenders) == 0 || room < epsilon {
		return
	}

	k.work.TryGo(func() {
		if _, running := k.relaying.LoadOrStore(b.Key, true); running {
			return
		}
		defer k.relaying.Delete(b.Key)

		k.refillFrom(context.Background(), lenders, b, room)
	})
}

// refillFrom moves up to this many tokens from some regions into this one's part.
func (k *Keeper) refillFrom(ctx context.Context, lenders []string, b Bucket, tokens float64) {
	d := k.newDeposit(Transfer{Bucket: b, Op: Deposit}) // a reset from now on voids the tokens

	request := Transfer{Bucket: b, Op: Withdraw, Amount: tokens / float64(len(lenders)), Message: home.Message{Step: home.Spend}}
	for _, r := range k.TransferAll(ctx, lenders, request) {
		d.rest.Amount += r.Moved
	}

	d.anywhere(ctx, d.began, restorePasses)
}
