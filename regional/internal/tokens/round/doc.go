// Package round fetches tokens for the checks that their region's copy of a bucket cannot serve.
//
// One node of each region borrows for a key, because two would take each other's tokens. Short checks
// become waiters in that node's queue. A round asks the lenders for what its waiters lack, and rounds of
// one key overlap, so that no check waits for two round trips. A [Source] says who lends, and moves the tokens.
//
// # Why no token is lost
//
// Tokens enter as a [Grant], which names its lender. In round.fetch they first pay the debt of this region's
// copy. The rest is added to queue.held, and leaves it in three ways:
//
//   - queue.grantLocked gives a waiter its whole cost. A waiter that is denied or gives up takes nothing.
//     If the check is on another node and has left, Borrower.askNeighbour returns its tokens there.
//   - round.placeSurplus takes all of them while nobody waits. It offers them to this region's copy, and
//     passes the rest to [Source.Return], which drops only what finds no room in any region.
//     Borrower.beforeOverdraft does the same for a waiter that has waited in vain, and round.gain
//     offers them to a copy that becomes the whole bucket.
//   - A reset voids them, because it has filled the bucket.
//
// No token stays held: placeSurplus follows every grant and every round, and each waiter belongs to a round
// that ends after the waiter has left. So fetched = granted + returned + lost in transit, where the last are
// the tokens of a call that failed, also between two nodes of a region,
// and those of a late grant beyond the debt. A call that failed is never repeated, since it may have been applied.
package round
