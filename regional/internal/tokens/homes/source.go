package homes

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
	"github.com/weirhq/weir/regional/internal/tokens/round"
)

// roundSource is the round.Source of a bucket that can have a home. A part or a stranded copy borrows
// from all regions, and a part may claim in the same request. An away copy borrows from its home
// alone, and a home does not borrow.
type roundSource struct {
	*parts.Source
	keeper *Keeper
	// claim is the one that the round proposes, or nil.
	claim *claim
	plan  round.Plan
}

// NewSource extends the source of a divided bucket.
func (k *Keeper) NewSource(divided *parts.Source) round.Source {
	return &roundSource{Source: divided, keeper: k}
}

// grantOf is Reply.Grant for a region that may be the home.
func grantOf(r parts.Reply) round.Grant {
	g := r.Grant()
	g.Whole = r.Role == home.Home
	return g
}

// Open implements round.Source. The store begins a claim or a renewal if one is due.
func (s *roundSource) Open(ctx context.Context, n round.Need) (round.Grant, bool) {
	t := s.Transfer(parts.Withdraw, n.All)
	t.Step = home.Open
	s.Own = s.keeper.parts.TransferHere(ctx, t)
	return grantOf(s.Own), true
}

// Withdraw implements round.Source.
func (s *roundSource) Withdraw(ctx context.Context, tokens float64) round.Grant {
	return grantOf(s.keeper.parts.TransferHere(ctx, s.Transfer(parts.Withdraw, tokens)))
}

// Plan implements round.Source. It adapts the plan of a divided bucket to the copy's role and debt.
func (s *roundSource) Plan(ctx context.Context, n round.Need) round.Plan {
	repays := home.Overdraws(s.Policy)
	var debt float64
	if repays && s.Own.Left < -epsilon {
		debt = -s.Own.Left
		n.Tokens += debt
		n.All += debt
	}

	if s.Own.Event == home.Claimed && (debt > 0 || s.keeper.claimsByEstimate(s.Policy)) {
		// Borrow nothing, so that the new home counts all tokens. If the claim loses, the next round borrows.
		n.Tokens = 0
		n.All = 0
		n.Urgency = min(n.Urgency, round.ChecksWait)
	}

	halfFull := s.Own.Left >= s.Own.Share*s.Transfer(parts.Read, 0).Capacity/2
	if halfFull && !s.Place.Tracking.Enabled() {
		n.Ahead = false // an earlier round has refilled the part
	}

	s.plan = s.Source.Plan(ctx, n)
	s.plan.Debt = debt
	s.Request.Message = home.Message{Step: home.Spend, End: s.Own.End, StoreDown: s.Own.StoreDown}

	switch {
	case s.Own.Role == home.Home:
		s.planAtHome(ctx)
	case s.Own.Role == home.Away:
		s.planStray(n)
	case s.Own.Event == home.Claimed:
		s.planClaim(ctx, n)
	}
	if repays {
		s.planOverdraft(n)
	}
	return s.plan
}

// planAtHome asks no lender. A renewal runs beside the round, so that no check waits for it.
func (s *roundSource) planAtHome(ctx context.Context) {
	s.plan.Lenders = nil
	s.plan.Final = false

	if s.Own.Event == home.Renewing {
		s.keeper.propose(ctx, s.Request.Bucket, s.Own.Level)
	}
}

// planStray asks the home for exactly the tokens that are needed, since an away copy can keep none.
func (s *roundSource) planStray(n round.Need) {
	s.Request.Step = home.Stray
	s.Request.Strays = max(1, n.Arrivals)
	s.Request.Fraction = 0

	s.plan.Final = false
	s.plan.Lenders = nil
	if n.Tokens > 0 {
		s.plan.Lenders = []string{s.Own.At}
	}
}

// planClaim has the round's requests propose the claim that Open has stored.
func (s *roundSource) planClaim(ctx context.Context, n round.Need) {
	s.claim = s.keeper.newClaim(ctx, s.Request.Bucket, s.Own.Claim)

	s.Request.Step = home.Propose
	s.Request.Claim = s.Own.Claim
	s.Batched = false
	if n.Urgency == round.NeverShort && !s.Place.Tracking.Enabled() { // a region that refuses keeps its tokens
		s.Request.Fraction = 0
	}

	s.plan.Lenders = s.claim.voters
	s.plan.Gain = s.claim.win
	s.plan.Decided = s.claim.decided
	s.plan.BeforeReturn = s.thawLenders
	if s.plan.Kind == round.Batched {
		s.plan.Kind = round.Ordinary
	}
}

// Ask implements round.Source. The reply may also carry an end message and a vote.
func (s *roundSource) Ask(ctx context.Context, lender string) round.Grant {
	sent := time.Now()
	request := s.requestTo(lender)
	r := s.Send(ctx, lender, request)

	g := s.lenderGrant(request, r)
	if r.Err == nil && s.Request.MinTimeout > 0 && time.Since(sent) > cluster.PeerTimeout(s.Policy) {
		g.Arrival = round.Late
	}

	if r.Ended || lender == s.Own.At {
		s.keeper.hearEnd(ctx, s.Request, r)
	}

	if s.claim != nil {
		s.claim.count(ctx, r) // the round calls win, as Plan.Gain
		g.Agreed = r.Agreed
		s.keeper.work.Go(func() { s.claim.thawIfLost(ctx, r) })
	}
	return g
}

// lenderGrant translates a lender's reply for the round, which knows no roles.
func (s *roundSource) lenderGrant(request parts.Transfer, r parts.Reply) round.Grant {
	g := grantOf(r)

	gaveAll := r.Agreed && r.Moved > 0 && r.Frozen < epsilon
	g.Moving = r.Role == home.Away && !gaveAll

	// The request has ended any claim of the lender, so a part with a working store sends an end message.
	storeFailed := r.Role == home.Part && r.End == nil
	askedLess := request.Amount < s.Request.Amount
	g.Partial = s.plan.Repays() && (r.Role == home.Stranded || storeFailed || askedLess)

	if s.Own.Role == home.Away {
		g.Moving = g.Moving || r.End != nil || r.StoreDown > 0
		if r.Role == home.Part && r.Share > 0 { // the home has ended, and all parts start at its level
			g.Left = r.Left / r.Share
			g.Share = 1
			g.Whole = true
		}
	}
	return g
}

// Deposit implements round.Source.
func (s *roundSource) Deposit(ctx context.Context, surplus round.Surplus) (rest float64) {
	if s.Own.Role == home.Away { // if the home has ended since it lent these tokens, the estimates lack them
		s.keeper.parts.Estimates.Check(s.Request.Bucket, &s.Place, -surplus.Tokens)
	}
	return s.Source.Deposit(ctx, surplus)
}

// thawLenders implements round.Plan.BeforeReturn. After a lost claim, the tokens fetched for a large
// cost go back to the lenders by their shares. Away copies have no share, so they must be parts first.
func (s *roundSource) thawLenders(ctx context.Context, deniedCost float64) []round.Grant {
	if s.claim.end == nil || deniedCost <= s.Place.Share*s.Request.Capacity {
		return nil
	}
	return s.claim.thawAll(ctx)
}
