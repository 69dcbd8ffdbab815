package round

import (
	"context"
	"time"
)

// Source moves the tokens of one round.
// Ask and Pay follow one call each of Open and Plan. The other methods may be called at any time.
type Source interface {
	// Open withdraws up to n.All from this region's copy. It reports false if it attempted no withdrawal.
	Open(ctx context.Context, n Need) (Grant, bool)
	// Plan chooses the lenders for what is still needed.
	Plan(ctx context.Context, n Need) Plan
	// Ask withdraws the planned tokens from one lender.
	Ask(ctx context.Context, lender string) Grant
	// Withdraw takes up to this many tokens from this region's copy.
	Withdraw(ctx context.Context, tokens float64) Grant
	// Pay offers tokens for the debt of this region's copy.
	// It returns the copy's reply, whose Tokens are those that it did not take.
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

	// Partial says that the lender may have more, or cannot tell where the rest of the bucket's tokens are.
	Partial bool
	// Whole says that Left describes the whole bucket, as at its home, so that earlier replies are out of date.
	Whole bool
	// Moving says that further tokens were out of reach while a home began or ended. A second round may find them.
	Moving bool
	// Agreed says that the lender accepts this region's claim to become the home. It needs Plan.Gain.
	Agreed bool
}

// Arrival says whether and how a grant has reached its round.
type Arrival uint8

const (
	// InTime lets the tokens serve waiters.
	InTime Arrival = iota
	// FromMemory is InTime for a grant of this region whose store has failed: the nodes' memory stood in.
	FromMemory
	// Late says that the bucket has refilled too long while the tokens travelled.
	// They may only pay a debt, or go into Plan.Gain.
	Late
	// Failed says that no reply came. Whatever the lender gave is lost in transit.
	Failed
)

// Need describes the waiters of a round that departs.
type Need struct {
	// Tokens that the round is to fetch, and what the waiters of All rounds lack.
	Tokens, All float64
	Urgency     Urgency
	// Arrivals counts the waiters since the last round departed.
	Arrivals int

	// Ahead says that a background request started the round. Waiters may have joined it since.
	Ahead bool
	// Repeat says that the round has taken over the waiters or the debt of another.
	Repeat bool
}

// Waiting reports whether checks waited for the round when it departed.
func (n Need) Waiting() bool { return n.Urgency >= ChecksWait }

// Urgency says how badly a round's tokens are needed, in rising order.
type Urgency uint8

const (
	// NeverShort says that no check of the bucket has lacked tokens on this node.
	NeverShort Urgency = iota
	// RanShort says that some have, but none waits for this round: they were served, gave up or overdrew.
	RanShort
	// ChecksWait says that the round has waiters.
	ChecksWait
	// DrainsFast says that it has waiters, and so many more are likely that it should fetch all that it may.
	DrainsFast
	// Overloaded says that the bucket is used up, so that the round should empty its lenders.
	Overloaded
)

// Plan is what a round asks of other regions.
type Plan struct {
	Kind    Kind
	Lenders []string
	// Tokens are asked of each lender, so one that gives less has no more.
	Tokens float64
	// Timeout ends the wait for the lenders. Later replies still serve the next checks.
	Timeout time.Duration

	// Final says that the round empties its lenders.
	// Later waiters join it, since a round of their own would find nothing.
	Final bool
	// Partial says that tokens are out of every lender's reach, so that finding too little proves nothing.
	Partial bool

	// Debt is what this region's copy owes now, and Repayment how the round pays for overdrafts.
	Debt      float64
	Repayment Repayment

	// The remaining fields are for a round that carries this region's claim to become the bucket's home.

	// Gain is called once all lenders have agreed, and tries to make this region's copy the whole bucket. It returns
	// the copy's reply, whose Tokens are what it did not take of the surplus, and what it gave of the lacking ones.
	Gain func(ctx context.Context, surplus, lacking float64) Grant
	// Decided, unless nil, is closed when the claim has won or lost.
	// A surplus waits for that, since a home has more room for it.
	Decided <-chan struct{}
	// BeforeReturn, unless nil, prepares the lenders to take back the tokens that were too few
	// for a cost, and returns their new replies. Meanwhile the tokens can serve a retry.
	BeforeReturn func(ctx context.Context, deniedCost float64) []Grant
}

// Kind says when a round sends its requests, and when it places its surplus.
type Kind uint8

const (
	// Ordinary sends at once, and places the surplus after each reply.
	Ordinary Kind = iota
	// Batched departs without waiters, so its requests may wait to share a message with those of other buckets.
	Batched
	// LargeCost is for a cost above the capacity of this region's copy. Its surplus is divided
	// between the regions, so it is placed in one step when the round has concluded.
	LargeCost
)

// Repayment says how a round pays for the overdrafts of this region's copy.
type Repayment uint8

const (
	// NoOverdrafts says that the copy cannot be overdrawn.
	NoOverdrafts Repayment = iota
	// InFull asks the lenders for the whole debt.
	InFull
	// Modest lets the lenders keep tokens that the debt needs. The round is then repeated.
	Modest
	// Exclusive keeps later rounds from departing until this one has concluded. It may gain
	// the whole bucket, which would not count the tokens that they fetch.
	Exclusive
)

// Repays reports whether this region's copy can be overdrawn, so that the round pays for that.
func (p *Plan) Repays() bool { return p.Repayment != NoOverdrafts }

// Surplus is fetched tokens for which no check waits.
type Surplus struct {
	Tokens float64
	// Own is the last reply of this region's copy, and Lenders has that of each other region that answered.
	Own     Grant
	Lenders []Grant
	// DeniedCost is the largest cost that these tokens were too few for, or 0.
	DeniedCost float64
	// AfterSpending says that checks have taken from the same tokens. The estimate may not count those yet.
	AfterSpending bool
}
