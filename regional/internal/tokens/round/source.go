package round

import (
	"context"
	"time"
)

// Source moves the tokens of one round. Ask and Pay follow one call each of Open and Plan. The rest may be called at any time.
type Source interface {
	// Open withdraws up to n.All from this region's copy. It reports false if it had no need to call the store.
	Open(ctx context.Context, n Need) (Grant, bool)
	// Plan chooses the lenders for what is still needed.
	Plan(ctx context.Context, n Need) Plan
	// Ask withdraws the planned tokens from one lender.
	Ask(ctx context.Context, lender string) Grant
	// Withdraw takes up to this many tokens from this region's copy.
	Withdraw(ctx context.Context, tokens float64) Grant
	// Pay offers tokens for the debt of this region's copy. It returns the copy's reply, whose Tokens are those that it did not take.
	Pay(ctx context.Context, tokens float64) Grant
	// Deposit offers a surplus to this region's copy, and returns the tokens that it has not placed.
	Deposit(ctx context.Context, s Surplus) (rest float64)
	// Return places a surplus with its lenders, or else wherever the bucket has room.
	Return(ctx context.Context, s Surplus)
}

// Grant is a region's reply to a withdrawal.
type Grant struct {
	Lender string
	// Tokens that the lender gave, and those that it has Left in its Share of the bucket.
	Tokens, Left, Share float64
	Arrival             Arrival
	// Partial says that the lender cannot tell where the rest of the bucket's tokens are.
	Partial bool
	// Whole says that Left describes the whole bucket, so that earlier replies are out of date.
	Whole bool
	// FromMemory says that the nodes' local parts stood in for this region's store.
	FromMemory bool
	// Moving says that further tokens were out of reach for a moment, so that a second round may find them.
	Moving bool
	// Agreed says that the lender leaves the whole bucket to this region. It needs Plan.Gain.
	Agreed bool
}

// Arrival says whether a grant has reached its round.
type Arrival uint8

const (
	// InTime lets the tokens serve waiters.
	InTime Arrival = iota
	// Late says that the bucket has refilled too long while the tokens travelled. They may only pay a debt, or go into Plan.Gain.
	Late
	// Failed says that no reply came. Whatever the lender gave is lost in transit.
	Failed
)

// Need describes the waiters of a round that departs.
type Need struct {
	// Tokens that the round is to fetch, and what the waiters of All rounds lack.
	Tokens, All float64
	// Waiting says that checks waited for the round when it departed. Otherwise it borrows ahead, or they were served or gave up.
	Waiting bool
	// Ahead says that no check started the round.
	Ahead bool
	// Repeat says that the round continues the work of another.
	Repeat bool
	// Arrivals counts the waiters since the last round departed.
	Arrivals int
	// Everything says that the key is overloaded or drains fast, so that the round should empty its lenders.
	Everything bool
	// RanShort says that a check of the key has lacked tokens on this node.
	RanShort bool
}

// Plan is what a round asks of other regions.
type Plan struct {
	Lenders []string
	// Tokens are asked of each lender, so one that gives less has no more.
	Tokens float64
	// Final says that the round empties its lenders. Later waiters join it, since a round of their own would find nothing.
	Final bool
	// Partial says that tokens are out of every lender's reach, so that finding too little proves nothing.
	Partial bool
	// Debt is what this region's copy owes now, and Repayment how the round pays for overdrafts.
	Debt      float64
	Repayment Repayment
	// Batched says that the requests may wait for others to share their message.
	Batched bool
	// Timeout ends the round. Later replies still serve the next checks.
	Timeout time.Duration
	// Together holds the surplus until the round ends, so that it is placed at once.
	Together bool
	// Gain is called once all lenders have agreed, and tries to make this region's copy the whole bucket. It returns
	// the copy's reply, whose Tokens are what it did not take of the surplus, and what it gave of the lacking ones.
	Gain func(ctx context.Context, surplus, lacking float64) Grant
	// Decided, unless nil, is closed when it is known how much room this region's copy has. A surplus waits for that.
	Decided <-chan struct{}
	// BeforeReturn, unless nil, prepares the lenders to take back the tokens that were too few
	// for a cost, and returns their new replies. Meanwhile the tokens can serve a retry.
	BeforeReturn func(ctx context.Context, deniedCost float64) []Grant
}

// Repayment says how a round pays for the overdrafts of this region's copy.
type Repayment uint8

const (
	// NoOverdrafts says that the copy cannot be overdrawn.
	NoOverdrafts Repayment = iota
	// InFull asks the lenders for the whole debt.
	InFull
	// Modest lets the lenders keep tokens that the debt needs. The round is then repeated.
	Modest
	// Exclusive holds later rounds back until this one ends, because it may gain the whole bucket.
	Exclusive
)

// Repays reports whether this region's copy can be overdrawn, so that the round pays for that.
func (p *Plan) Repays() bool { return p.Repayment != NoOverdrafts }

// Surplus is fetched tokens for which no check waits.
type Surplus struct {
	Tokens float64
	// Own is the last reply of this region's copy, and Lenders holds that of each other region that answered.
	Own     Grant
	Lenders []Grant
	// DeniedCost is the largest cost that these tokens were too few for, or 0.
	DeniedCost float64
}
