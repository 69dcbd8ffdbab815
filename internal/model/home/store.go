package home

import (
	"context"
	"time"

	"github.com/weirhq/weir/quota"
)

// Store keeps buckets that can have a home.
type Store interface {
	// Take is regional.Store.Take. checks has an element for each entry of each group, which is nil
	// unless the entry's bucket can have a home. Take fills in their results.
	Take(ctx context.Context, groups [][]quota.Entry, checks []*Check) ([][]quota.Result, error)
	// Visit applies a transfer and its step at once.
	Visit(ctx context.Context, v *Visit) (Outcome, error)
	// Down returns for how long the server of a key has been failing, or 0.
	Down(ctx context.Context, key string) time.Duration
}

// Claims says which claims a region may make.
type Claims string

// The values are arguments of the scripts.
const (
	AnyClaims Claims = "any"
	// Renewals keeps homes, but makes no first claim, since some region could not agree to it.
	Renewals Claims = "renewals"
	// NoClaims also ends homes.
	NoClaims Claims = "none"
)

// Terms are what a node knows about a bucket and the other regions.
type Terms struct {
	// Capacity and Refill (per second) of the whole limit.
	Capacity, Refill float64
	// Voters is the number of other regions that must agree to a claim.
	Voters int
	Claims Claims
	// Outages are the regions that cannot be used as a home.
	Outages   Outages
	Overdraft Overdraft
}

// Check is the part of a check that concerns the bucket's home.
type Check struct {
	Terms
	// State is the result.
	State State
	// Total is the estimate of a copy that is not the home: the capacity, less the spending that this region knows of.
	Total float64
	// Due says that the node should open a round, to claim the bucket, or to renew or end its home.
	Due bool
}

// Visit is a transfer in a region's store.
type Visit struct {
	Terms
	Message
	// Loan, Tracking and Tally are as in regional.Store.LendTracked, with the numbers of the region's part.
	Loan     quota.Loan
	Tracking quota.Tracking
	Tally    quota.Tally
	// ClaimFor is how long the claim of an Open stands.
	ClaimFor time.Duration
	// Frozen is the sum of the tokens that the regions set aside for a Win.
	Frozen float64
	// Unheld is what the shares of all regions lack of 1 at a Win, while nodes disagree about them.
	Unheld float64
	// ByEstimate, for Open and Win, has a new home start at its estimate. That includes the tokens
	// of silent regions, which a home could not overdraw.
	ByEstimate bool
	// Debt is the argument of Indebt, and Costs that of Admit.
	Debt  float64
	Costs []float64
}

// Outcome is the result of a Visit.
type Outcome struct {
	quota.Balance
	Reply
	Effect
}

// Effect is what only the store's own region learns of a Visit.
type Effect struct {
	Event Event
	// Claim is set when the event is Claimed or Renewing.
	Claim Claim
	// Total is as in Check.
	Total float64
	// Admitted is how many of the Costs pass, from the first.
	Admitted int
}

// Event is the change of state that a Visit caused.
type Event string

// The values are results of the scripts.
const (
	NoEvent  Event = ""
	Claimed  Event = "claimed"
	Renewing Event = "renewing"
	Won      Event = "won"
	Renewed  Event = "renewed"
)

// A home ends for one of these reasons.
const (
	EndedByStrays  Event = "strays"
	EndedByPart    Event = "part"
	EndedByRenewal Event = "renewal"
	EndedByDebt    Event = "debt"
	EndedByDrain   Event = "drain"
	EndedByReset   Event = "reset"
)

// Ends lists the events that end a home.
var Ends = []Event{EndedByStrays, EndedByPart, EndedByRenewal, EndedByDebt, EndedByDrain, EndedByReset}
