package homes

import (
	"context"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/internal/model/source"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/memstore"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
	"github.com/weirhq/weir/regional/internal/tokens/round"
)

// A check that cannot get its tokens in time is admitted as an overdraft, if the region's estimate covers it and
// the copy stays above its floor. The script decides that (lua/home.lua). This file says when it may, and has rounds pay the debt.

const (
	// secondScript is the time that a waiting check keeps for its overdraft.
	secondScript = 3 * time.Millisecond
	// slowLink is the longest round trip over which a debt is paid, and the end of a home is told.
	slowLink = 5 * time.Second
)

// overdraws reports whether a policy's buckets that follow their customers may be overdrawn.
func (k *Keeper) overdraws(p *quota.Policy) bool {
	return home.Overdraws(p) && k.peers.AllowOverdrafts()
}

// claimsByEstimate is home.Visit.ByEstimate.
func (k *Keeper) claimsByEstimate(p *quota.Policy) bool {
	return len(k.self.Silent()) > 0 && k.overdraws(p)
}

// overdraftFor returns when a new check may overdraw.
func (k *Keeper) overdraftFor(ctx context.Context, c *cluster.Placed) home.Overdraft {
	switch {
	case !k.overdraws(c.Policy):
		return home.NoOverdraft
	case (k.rounds.Saturated() || k.longestRound(ctx, c.Policy) < k.rounds.Pace.Fastest()) && !k.rounds.Swamped(c.Key):
		return home.OverdraftNow
	}
	return home.OverdraftIfStranded
}

// longestRound is the longest that a round may take for a check to wait for it. With less than a quarter
// to spare, any load makes waits end in vain, and their second scripts add to that load.
func (k *Keeper) longestRound(ctx context.Context, p *quota.Policy) time.Duration {
	wait := k.self.BorrowWait(p)
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)-cluster.MaxAnswerMargin-secondScript)
	}
	return wait * 3 / 4
}

// headroom is the largest cost that a copy admits as an overdraft.
func headroom(c *cluster.Placed, role home.Role, left, total float64) float64 {
	return min(total, left-home.Floor(role, c.Share, c.Capacity))
}

// readOverdraft is Read for a check that was allowed to overdraw, and needed to.
func (k *Keeper) readOverdraft(c *cluster.Placed, a parts.Attempt, left float64, check *home.Check) Verdict {
	role := check.State.Role
	v := Verdict{Remaining: headroom(c, role, left, check.Total)}
	switch {
	case a.Short && a.Cost == 0 && v.Remaining >= a.Need-epsilon: // only the node knows what a free check needs
		v.Outcome, v.Source = Admitted, source.Overdraft
	case a.Short:
		v.Outcome = Denied
		v.Wait, v.Source = k.explainDenial(c, a.Need, left, check)
	case a.Charged && a.Cost > 0:
		v.Source = source.Overdraft
		if role != home.Part {
			k.metrics.AwayOverdrafts.Inc()
		}
	}
	if a.Short {
		k.probe(*c, a.Need, check.Total)
	}
	return v
}

// explainDenial returns the time until both the estimate and the floor allow a cost, and source.Unconfirmed if other regions may have it now.
func (k *Keeper) explainDenial(c *cluster.Placed, need, left float64, check *home.Check) (wait time.Duration, by string) {
	role, ownRefill := check.State.Role, c.RefillShare()*c.Refill
	covered, lendersEmpty := check.Total >= need-epsilon, k.rounds.Exhausted(c.Key, need)
	if covered && !lendersEmpty {
		by = source.Unconfirmed
	}
	repayment, roundsFail := c.Refill, covered || lendersEmpty
	if roundsFail && role != home.Away && ownRefill > 0 {
		repayment = ownRefill
	}
	belowFloor := home.Floor(role, c.Share, c.Capacity) - (left - need)
	return max(time.Millisecond, memstore.RefillTime(max((need-check.Total)/c.Refill, belowFloor/repayment, 0))), by
}

// probe looks for the tokens of a check that did not wait for them. They serve the next one, and correct an estimate that is wrong.
func (k *Keeper) probe(c cluster.Placed, need, estimate float64) {
	k.rounds.Probe(parts.LoanOf(&c, need), func(b round.Borrowed) {
		if b.Granted {
			k.parts.ReturnTokens(context.Background(), &c, need)
			k.parts.Estimates.Check(parts.BucketOf(&c), &c.Placement, min(0, estimate-need-b.Others))
		}
	})
}

// planOverdraft adapts a round to a bucket whose checks can overdraw.
func (s *roundSource) planOverdraft(n round.Need) {
	plan, self, role := &s.plan, s.keeper.self, s.Own.Role
	plan.Repayment = round.InFull
	plan.Partial = role == home.Stranded || (role == home.Part && len(self.Unreachable()) > 0)
	if s.claim != nil { // until it is decided, other rounds would find frozen tokens
		plan.Repayment = round.Exclusive
		s.Request.MinTimeout = claimTime(s.Policy)
		plan.Timeout = s.Request.MinTimeout + round.GatherTime
	} else { // a round that waited for a lost region would delay the next
		plan.Lenders = slices.DeleteFunc(plan.Lenders, func(region string) bool { return role != home.Away && slices.Contains(self.Unreachable(), region) })
	}
	for _, lender := range plan.Lenders { // the next round must not ask for the same debt
		plan.Timeout = max(plan.Timeout, min(slowLink, self.RoundTrip(lender)*3/2))
	}
	if plan.Debt > 0 && s.claim == nil {
		s.Request.MinTimeout = slowLink
		if s.Own.Estimate.Known && s.Own.Total > 0 && !n.Waiting() && !n.Repeat { // more would fill this part, which then wastes its refill
			s.Request.Keep = s.Own.Total
			plan.Repayment = round.Modest
		}
		if role == home.Away {
			s.Request.Step = home.Repay
		}
	}
}

// requestTo returns the request for one lender. Late tokens only pay a debt, so a slow lender is asked for its part of that.
func (s *roundSource) requestTo(lender string) parts.Transfer {
	request := s.Request
	if s.plan.Repays() && s.keeper.self.RoundTrip(lender) >= cluster.PeerTimeout(s.Policy) {
		request.Amount, request.Fraction = min(request.Amount, s.plan.Debt/float64(len(s.plan.Lenders))), 0
	}
	return request
}
