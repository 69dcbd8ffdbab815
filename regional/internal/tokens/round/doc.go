// Package round fetches tokens for the checks that their region's copy of a bucket cannot serve.
// docs/design/rounds.md draws the states of a round, and shows why no token is created or left behind.
//
// One node of each region borrows for a bucket, because two would take each other's tokens. A check
// that lacks tokens becomes a waiter in that node's queue. A round sends one request to each lender,
// a region that may have tokens, for the waiters that arrived together. The replies fill the queue's
// pool, which serves the waiters in order. Tokens for which nobody waits are a surplus, and go back
// into the bucket. A [Source] chooses the lenders, and makes the calls.
//
// Read the files in this order:
//
//	borrower.go    where a check enters; neighbour.go forwards it to the node that borrows
//	queue.go       the waiters and the pool
//	departures.go  which round a waiter joins
//	state.go       the states of a round
//	round.go       gathering, planning and asking
//	conclude.go    concluding: the answer for the waiters that are left
//	debt.go        following up: further rounds for a debt
//	surplus.go     the way back for tokens
package round
