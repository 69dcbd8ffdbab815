// Package home holds the terms in which nodes and Redis move a token bucket to the region that uses it.
// docs/design/buckets.md explains the rules, which the scripts of package lua apply.
package home

import "time"

// Role is what a region's copy of a bucket holds.
type Role int

// The roles. Their values are those of weir.internal.v1.Role.
const (
	// Part is the region's share of a divided bucket.
	Part Role = iota
	// Home is the whole capacity and refill.
	Home
	// Away holds no tokens, because another region is the home or has claimed to be.
	Away
	// Stranded is away from a home that cannot be used. It acts as a part that was empty when the outage began.
	Stranded
)

// State is the role of a region's copy of a bucket.
type State struct {
	Role Role
	// At is the home region of a copy that is away or stranded.
	At string
}

// Step says what a transfer means for the bucket's home.
type Step int

// The steps between regions. Their values are those of weir.internal.v1.Step.
const (
	// Neutral changes no role: a look, a correction, or tokens that are returned.
	Neutral Step = iota
	// Spend is the borrow or report of a part. It ends a home or a claim.
	Spend
	// Stray is the borrow of a region that is away. A home tolerates a few.
	Stray
	// Propose asks a region to agree to a claim.
	Propose
	// Reset leaves a full part that makes no claim for a minute.
	Reset
	// Repay is a Stray for a debt. It ends a home that cannot cover it.
	Repay
	// Indebt lowers the estimate to the debt that a Settle has left in the whole bucket.
	Indebt
)

// The steps of a node in its own region's store.
const (
	// Open begins a round of borrowing, and stores a claim if one is due.
	Open Step = Indebt + 1 + iota
	// Decline is Open on a node that cannot send a claim. It ends a home whose renewal is due.
	Decline
	// Win says that every region has agreed to a claim.
	Win
	// Lose says that one has not.
	Lose
	// Pay takes only as much of a deposit as the copy owes.
	Pay
	// Admit counts checks that have borrowed their costs.
	Admit
)

// Claim is a region's bid to be the home, or to remain it.
type Claim struct {
	// ID grows with each claim of a region to a bucket. It is a time of Redis in µs.
	ID int64
	// Tenure is how long the home lasts without a renewal.
	Tenure time.Duration
}

// End is the end message. It says that a region is not the home, and that no claim of it stands.
type End struct {
	// UpTo is the id up to which its claims have ended, and Won that of the last one that won, or 0.
	UpTo, Won int64
	// Level is how full that home left the bucket, with the refill since: 1 is full, and debt is below 0.
	Level float64
}

// Message accompanies a transfer.
type Message struct {
	// From is the sender's region.
	From string
	Step Step
	// End is the sender's, if it knows it.
	End *End
	// Claim is the subject of Propose, Win and Lose.
	Claim Claim
	// Strays is the number of checks behind a Stray.
	Strays int
	// StoreDown is for how long the sender's store has been failing; 0 while it works.
	StoreDown time.Duration
}

// Reply accompanies the result of a transfer.
type Reply struct {
	State
	// End is nil in a home, while a claim stands, and when the store failed.
	End *End
	// Ended says that the region was the home until this transfer.
	Ended bool
	// Agreed answers Propose. Frozen is the tokens that the region has set aside for the claimant.
	Agreed bool
	Frozen float64
	// FrozenShare is the share that those tokens belong to. An away copy names it in every reply.
	// It is nil if the region stores no shares.
	FrozenShare *float64
	// StoreDown is for how long the region's store has been failing; 0 while it works.
	StoreDown time.Duration
}
