package homes

import (
	"context"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
	"github.com/weirhq/weir/regional/internal/tokens/round"
)

// Remaining extends the store's result for a check to the whole bucket, and reports whether other regions can lend to it.
func (k *Keeper) Remaining(c *cluster.Placed, a parts.Attempt, r *quota.Result, check *home.Check) (remaining float64, borrows bool) {
	remaining, borrows = r.Left, c.Divided()
	switch role := check.State.Role; {
	case role == home.Home:
		borrows = false
	case role == home.Away:
		remaining, borrows = k.remainingAtHome(c), true
	case borrows && (role == home.Part || !c.Tracking.Enabled()): // a stranded copy keeps no estimate
		remaining = k.parts.Remaining(c, a, r)
	}
	if check.Due && (r.OK || !borrows) { // a short check opens a round anyway
		k.rounds.BorrowAhead(parts.LoanOf(c, 0))
	}
	return remaining, borrows
}

// Borrow is parts.Keeper.Borrow for a bucket that can have a home. It also reports whether it asked a home.
func (k *Keeper) Borrow(ctx context.Context, c *cluster.Placed, a parts.Attempt, remaining float64, check *home.Check) (b round.Borrowed, left float64, atHome bool) {
	if check.State.Role == home.Away {
		b, left = k.stray(ctx, c, a, check.State.At)
		return b, left, true
	}
	b, left = k.parts.Borrow(ctx, c, a, remaining)
	return b, left, false
}
