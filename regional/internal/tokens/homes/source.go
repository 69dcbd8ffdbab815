package homes

import (
	"context"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
	"github.com/weirhq/weir/regional/internal/tokens/round"
)

// source is the round.Source of a bucket that can have a home. A part borrows as that of a divided bucket does,
// and may claim in the same request. An away copy borrows from its home alone, and a home from nobody.
type source struct {
	*parts.Source
	keeper *Keeper
	// claim is the one that the round proposes, or nil.
	claim *claim
}

// NewSource extends the source of a divided bucket.
func (k *Keeper) NewSource(divided *parts.Source) round.Source {
	return &source{Source: divided, keeper: k}
}

func grantOf(r parts.Reply) round.Grant {
	g := r.Grant()
	g.Whole = r.Role == home.Home
	return g
}

func (s *source) Open(ctx context.Context, n round.Need) (round.Grant, bool) {
	t := s.Transfer(parts.Withdraw, n.All)
	t.Step = home.Open
	s.Own = s.keeper.parts.TransferHere(ctx, t)
	return grantOf(s.Own), true
}

func (s *source) Withdraw(ctx context.Context, tokens float64) round.Grant {
	return grantOf(s.keeper.parts.TransferHere(ctx, s.Transfer(parts.Withdraw, tokens)))
}

func (s *source) Plan(ctx context.Context, n round.Need) round.Plan {
	plan := s.Source.Plan(ctx, n)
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
		s.Request.Step, s.Request.Claim, s.Patient = home.Propose, s.Own.Claim, false
		plan.Lenders, plan.Decided = s.claim.voters, s.claim.decided
		if !n.RanShort && !s.Place.Tracking.Enabled() { // a region that refuses keeps its tokens
			s.Request.Fraction = 0
		}
	}
	return plan
}

func (s *source) Ask(ctx context.Context, lender string) round.Grant {
	r := s.Send(ctx, lender)
	g := grantOf(r)
	g.Moving = r.Role == home.Away
	if s.Own.Role == home.Away {
		s.keeper.hearEnd(ctx, s.Request.Bucket, r)
		g.Moving = g.Moving || r.End != nil || r.StoreDown > 0
		if r.Role == home.Part && r.Share > 0 { // the home has ended, and all parts start at its level
			g.Left, g.Share, g.Whole = r.Left/r.Share, 1, true
		}
	}
	if s.claim != nil {
		g.Gained = s.claim.count(ctx, r)
		s.keeper.work.Go(func() { s.claim.release(ctx, r) })
	}
	return g
}
