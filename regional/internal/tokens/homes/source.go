package homes

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
	"github.com/weirhq/weir/regional/internal/tokens/round"
)

// roundSource is the round.Source of a bucket that can have a home. A part borrows as that of a divided bucket does,
// and may claim in the same request. An away copy borrows from its home alone, and a home from nobody.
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

func grantOf(r parts.Reply) round.Grant {
	g := r.Grant()
	g.Whole = r.Role == home.Home
	return g
}

func (s *roundSource) Open(ctx context.Context, n round.Need) (round.Grant, bool) {
	t := s.Transfer(parts.Withdraw, n.All)
	t.Step = home.Open
	s.Own = s.keeper.parts.TransferHere(ctx, t)
	return grantOf(s.Own), true
}

func (s *roundSource) Withdraw(ctx context.Context, tokens float64) round.Grant {
	return grantOf(s.keeper.parts.TransferHere(ctx, s.Transfer(parts.Withdraw, tokens)))
}

func (s *roundSource) Plan(ctx context.Context, n round.Need) round.Plan {
	repays, debt := s.keeper.overdraws(s.Policy), 0.0
	if repays && s.Own.Left < -epsilon {
		debt = -s.Own.Left
		n.Tokens, n.All = n.Tokens+debt, n.All+debt
	}
	if s.Own.Event == home.Claimed && (debt > 0 || s.keeper.claimsByEstimate(s.Policy)) {
		// The new home must count all tokens. If the claim loses, the next round asks.
		n.Tokens = 0
		n.All = 0
		n.Urgency = min(n.Urgency, round.ChecksWait)
	}
	if !s.Place.Tracking.Enabled() && s.Own.Left >= s.Own.Share*s.Transfer(parts.Read, 0).Capacity/2 {
		n.Ahead = false // an earlier round has done it
	}
	s.plan = s.Source.Plan(ctx, n)
	s.plan.Debt = debt
	s.planByRole(ctx, n)
	if repays {
		s.planOverdraft(n)
	}
	return s.plan
}

func (s *roundSource) planByRole(ctx context.Context, n round.Need) {
	plan := &s.plan
	s.Request.Message = home.Message{Step: home.Spend, End: s.Own.End, StoreDown: s.Own.StoreDown}
	switch {
	case s.Own.Role == home.Home:
		plan.Lenders, plan.Final = nil, false
		if s.Own.Event == home.Renewing {
			s.keeper.renew(ctx, s.Request.Bucket, s.Own.Claim)
		}
	case s.Own.Role == home.Away:
		s.Request.Step, s.Request.Strays, s.Request.Fraction = home.Stray, max(1, n.Arrivals), 0
		plan.Lenders, plan.Final = nil, false
		if n.Tokens > 0 {
			plan.Lenders = []string{s.Own.At}
		}
	case s.Own.Event == home.Claimed:
		s.claim = s.keeper.newClaim(ctx, s.Request.Bucket, s.Own.Claim)
		s.Request.Step = home.Propose
		s.Request.Claim = s.Own.Claim
		s.Batched = false

		plan.Lenders = s.claim.voters
		plan.Gain = s.claim.win
		plan.Decided = s.claim.decided
		plan.BeforeReturn = s.thawLenders
		if plan.Kind == round.Batched {
			plan.Kind = round.Ordinary
		}
		if n.Urgency == round.NeverShort && !s.Place.Tracking.Enabled() { // a region that refuses keeps its tokens
			s.Request.Fraction = 0
		}
	}
}

func (s *roundSource) Ask(ctx context.Context, lender string) round.Grant {
	sent := time.Now()
	request := s.requestTo(lender)
	r := s.Send(ctx, lender, request)
	g := grantOf(r)
	if r.Err == nil && s.Request.MinTimeout > 0 && time.Since(sent) > cluster.PeerTimeout(s.Policy) {
		g.Arrival = round.Late
	}
	gaveAll := r.Agreed && r.Moved > 0 && r.Frozen < epsilon
	g.Moving = r.Role == home.Away && !gaveAll
	storeFailed := r.Role == home.Part && r.End == nil // the request has ended any claim
	askedLess := request.Amount < s.Request.Amount
	g.Partial = s.plan.Repays() && (r.Role == home.Stranded || storeFailed || askedLess)
	if r.Ended || lender == s.Own.At {
		s.keeper.hearEnd(ctx, s.Request, r)
	}
	if s.Own.Role == home.Away {
		g.Moving = g.Moving || r.End != nil || r.StoreDown > 0
		if r.Role == home.Part && r.Share > 0 { // the home has ended, and all parts start at its level
			g.Left, g.Share, g.Whole = r.Left/r.Share, 1, true
		}
	}
	if s.claim != nil {
		s.claim.count(ctx, r)
		g.Agreed = r.Agreed
		s.keeper.work.Go(func() { s.claim.release(ctx, r) })
	}
	return g
}

func (s *roundSource) Deposit(ctx context.Context, surplus round.Surplus) (rest float64) {
	if s.Own.Role == home.Away { // if the home has ended since it lent these tokens, the estimates lack them
		s.keeper.parts.Estimates.Check(s.Request.Bucket, &s.Place, -surplus.Tokens)
	}
	return s.Source.Deposit(ctx, surplus)
}

// thawLenders implements round.Plan.BeforeReturn for a claim. If it has lost, the tokens
// for a large cost go back by shares, and a frozen region has told none.
func (s *roundSource) thawLenders(ctx context.Context, deniedCost float64) []round.Grant {
	if s.claim.end == nil || deniedCost <= s.Place.Share*s.Request.Capacity {
		return nil
	}
	return s.claim.thaw(ctx)
}
