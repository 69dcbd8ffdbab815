package tokens

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/batch"
	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

const (
	// A round leaves when no waiter has joined it for gatherGap, and after gatherTime at the latest.
	gatherGap  = 2500 * time.Microsecond
	gatherTime = 10 * time.Millisecond
	// holdSurplus is how long tokens that do not fit into this region's part wait for
	// further checks before they go back.
	holdSurplus = 100 * time.Millisecond
	// minPatientTokens last a customer with 10 checks a second through patience and a round trip.
	minPatientTokens = 5
	// maxRounds bounds the rounds in flight on a node, so that a flood of keys stays in its region.
	maxRounds = 2000
)

// round is one request to every other region, for the waiters that arrived within gatherTime.
// Rounds of one key overlap, so that no check waits for two round trips.
type round struct {
	// previous is closed when the round before has ended; nil for the first.
	previous <-chan struct{}
	done     chan struct{}
	// final marks the round of an overloaded key or of a long burst. It fetches everything, and
	// waiters join it in flight, since a round of their own would find nothing.
	final bool
	// repeat says that the round has taken over the waiters of another.
	repeat atomic.Bool
}

// borrower runs one round.
type borrower struct {
	*Bank
	queue *borrowQueue
	round *round
	// loan is the request that started the round.
	loan   quota.Loan
	policy *quota.Policy
	// unanswered counts the regions that were asked and have not replied.
	unanswered atomic.Int32
	// moving says that tokens were out of reach, because the bucket's home was beginning or ending.
	moving atomic.Bool
}

func (k *Bank) startRound(ctx context.Context, q *borrowQueue, r *round, loan quota.Loan) {
	b := &borrower{Bank: k, queue: q, round: r, loan: loan, policy: k.self.Policy(loan.Policy)}
	k.rounds.Add(1)
	k.work.Go(func() {
		defer k.rounds.Add(-1)
		background.Run(func() { // the next round waits for this one, even after a panic
			b.gather()
			b.run(ctx)
		})
		close(r.done)
		b.placeSurplus(ctx)
	})
}

// gather waits for the rest of a burst.
func (b *borrower) gather() {
	for began := time.Now(); time.Since(began) < gatherTime; {
		before := b.queue.missing(b.round)
		time.Sleep(gatherGap)
		if b.queue.missing(b.round) <= before {
			return
		}
	}
}

func (b *borrower) transfer(op Op, amount float64) Transfer {
	return Transfer{Bucket: bucketOf(b.loan), Op: op, Amount: amount, UseLocal: b.policy != nil && b.policy.OnStoreFailure == quota.Local}
}

func (b *borrower) run(ctx context.Context) {
	began := time.Now()
	b.queue.depart(b.round)
	plenty := b.fetch(ctx)
	b.queue.arrive(b.round)
	if b.queue.missing(b.round) == 0 {
		return
	}
	if b.round.previous != nil {
		<-b.round.previous // its surplus may be enough
	}
	own := b.withdrawOwn(ctx, home.Neutral) // what refilled meanwhile
	// With plenty, earlier waiters took this round's tokens.
	if own.Role != home.Home && (plenty || b.moving.Load() && !b.round.repeat.Load()) {
		b.queue.retry(b.round, func(r *round) { b.startRound(ctx, b.queue, r, b.loan) })
	} else {
		b.queue.deny(b.round, began, b.unanswered.Load() == 0)
	}
}

// withdrawOwn takes what the waiters lack from this region's copy. Without waiters, it calls the store only for a step.
func (b *borrower) withdrawOwn(ctx context.Context, step home.Step) (own regionLevel) {
	t := b.transfer(Withdraw, max(0, b.queue.missingInAll()))
	t.Step = step
	if t.Amount > 0 {
		own = b.transferIn(ctx, b.self.Region, t)
		b.queue.receive(own, b.self.Region)
	} else if step != home.Neutral {
		own = b.transferIn(ctx, b.self.Region, t)
	}
	if own.Role == home.Home || own.Role == home.Away {
		b.queue.forgetLendersBut(own.At)
	}
	return own
}

// fetch obtains tokens where the bucket has them, and reports whether a region had all that the round asked for.
func (b *borrower) fetch(ctx context.Context) (plenty bool) {
	place := b.placeBucket(b.policy, bucketOf(b.loan))
	waiting, arrivals := b.queue.missing(b.round) > 0, b.queue.takeArrivals()
	var abandoned float64
	if !waiting { // the round borrows ahead, or its checks were served or ran out of time
		b.queue.storeDown.Store(false)
		abandoned = b.queue.takeAbandoned()
	}
	var own regionLevel
	switch {
	case place.Follows:
		own = b.withdrawOwn(ctx, home.Open)
	case waiting:
		own = b.withdrawOwn(ctx, home.Neutral)
	case abandoned == 0 && place.Tracking.Enabled():
		own = b.transferIn(ctx, b.self.Region, b.transfer(Read, 0))
	}
	request := b.transfer(Withdraw, max(abandoned, b.queue.missing(b.round)))
	request.Message = home.Message{Step: home.Spend, End: own.End, StoreDown: own.StoreDown}
	switch own.Role {
	case home.Home:
		if own.event == home.Renewing {
			b.renew(ctx, request.Bucket, own.claim)
		}
		return false
	case home.Away:
		request.Step, request.Strays = home.Stray, max(1, arrivals)
		return request.Amount <= 0 || b.ask(ctx, []string{own.At}, request, nil) && !b.round.final
	case home.Part, home.Stranded:
	}
	need := b.widen(&request, &place, own, waiting)
	switch {
	case own.event == home.Claimed:
		c := b.newClaim(ctx, request.Bucket, own.claim)
		request.Step, request.Claim = home.Propose, own.claim
		return b.ask(ctx, c.voters, request, c) && !b.round.final
	case need == unneeded:
		return true
	case need == soon:
		ctx = batch.WithPatience(ctx, patience)
	}
	return b.ask(ctx, b.lenders(b.policy), request, nil) && !b.round.final
}

// urgency says how soon a round needs the other regions.
type urgency int

const (
	unneeded urgency = iota
	soon             // this region's part lasts for a while yet
	atOnce
)

func atOnceIf(needed bool) urgency {
	if needed {
		return atOnce
	}
	return unneeded
}

// widen makes the request of a part ask for enough to spare the next checks a round, and says how urgent it is.
func (b *borrower) widen(request *Transfer, place *cluster.Placement, own regionLevel, waiting bool) urgency {
	evenShare := 1 / float64(len(b.self.Active()))
	request.Keep, request.Fraction = b.loan.Keep, evenShare
	// Each lender is asked for all that a round lacks, so rounds that together lack an even part empty all of them.
	if all := b.queue.missingInAll(); waiting && all > request.Amount+epsilon && all >= evenShare*request.Capacity {
		b.queue.makeFinal(b.round)
	}
	switch {
	case waiting && (b.round.final || b.queue.drainsFast()):
		request.Fraction = 1
		return atOnceIf(request.Amount > 0)
	case waiting || request.Amount > 0:
		return atOnceIf(request.Amount > 0)
	case !place.Tracking.Enabled() && own.event == home.Claimed && !b.queue.ranShort.Load():
		request.Fraction = 0
		return unneeded
	case !place.Tracking.Enabled():
		return atOnceIf(b.loan.Want == 0)
	}
	request.Fraction, request.Keep = 1, max(request.Keep, own.Estimate.Total)
	switch {
	case !own.Estimate.Known || !b.belowShare(request.Bucket, own.Share, own.Left, own.Estimate.Total):
		request.Fraction = 0
		return unneeded
	case own.Left >= max(own.Share*request.Capacity/2, minPatientTokens) && b.loan.Want == 0:
		return soon
	}
	return atOnce
}

// ask sends the request to the lenders, and reports whether one had all of it. Each is asked for
// everything, so a region that gives less has no more. c is the claim that the request proposes, or nil.
func (b *borrower) ask(asking context.Context, lenders []string, request Transfer, c *claim) (plenty bool) {
	ctx := batch.WithPatience(asking, 0)
	b.unanswered.Store(int32(len(lenders)))
	replies := make(chan bool, len(lenders))
	for _, region := range lenders {
		b.work.Go(func() {
			r := b.transferIn(asking, region, request)
			b.receive(ctx, request, r, c)
			replies <- r.err == nil && r.Moved >= request.Amount-epsilon
			if c != nil {
				c.release(ctx, r) // a home has room for any surplus
			}
			b.placeSurplus(ctx)
		})
	}
	// The round ends before its waiters do, so that a denial is cached even if a region is silent.
	timeout := time.NewTimer(cluster.PeerTimeout(b.policy)/2 - gatherTime - 2*cluster.MaxAnswerMargin)
	defer timeout.Stop()
	for range lenders {
		select {
		case all := <-replies:
			plenty = plenty || all
		case <-timeout.C:
			return plenty
		}
	}
	return plenty
}

// receive handles the reply of a lender.
func (b *borrower) receive(ctx context.Context, request Transfer, r regionLevel, c *claim) {
	if request.Step == home.Stray && r.Role == home.Part && r.Share > 0 { // the home has ended, and all parts start at its level
		r.Left /= r.Share
	}
	b.queue.receive(r, b.self.Region)
	if r.err == nil {
		b.unanswered.Add(-1)
	}
	if request.Step == home.Stray {
		b.hearEnd(ctx, request.Bucket, r)
	}
	if r.Role == home.Away || request.Step == home.Stray && (r.End != nil || r.StoreDown > 0) {
		b.moving.Store(true)
	}
	if c != nil && c.count(ctx, r) {
		b.withdrawOwn(ctx, home.Neutral) // also for the waiters of later rounds
	}
}

// placeSurplus deposits the tokens that no waiter waits for in this region's part. Any overflow
// is held for further checks, and then returned to the other regions.
func (b *borrower) placeSurplus(ctx context.Context) {
	if overflow := b.depositOwn(ctx); overflow > epsilon {
		b.queue.hold(overflow)
		b.work.Sleep(holdSurplus)
		b.depositEvenly(ctx, b.transfer(Deposit, b.depositOwn(ctx)), b.queue.lastLevels())
	}
}

// depositOwn empties the queue's surplus and returns what did not fit.
func (b *borrower) depositOwn(ctx context.Context) (overflow float64) {
	surplus, deniedCost := b.queue.takeSurplus()
	if surplus < epsilon {
		return 0
	}
	deposit := b.transfer(Deposit, surplus)
	// The advice for a denied cost counts on the refill of all parts, so this one must not fill up first.
	if place := b.placeBucket(b.policy, deposit.Bucket); deniedCost*float64(place.SubBuckets) > place.Share*deposit.Capacity {
		parts := levels{{region: b.self.Region, Level: Level{Share: place.Share}}}
		if deniedCost > place.Share*deposit.Capacity {
			parts = append(parts, b.queue.lastLevels()...)
		}
		b.depositEvenly(ctx, deposit, parts)
		return 0
	}
	if b.queue.storeDown.Load() {
		return surplus - b.transferWithoutStore(ctx, deposit).Moved
	}
	own := b.transferIn(ctx, b.self.Region, deposit)
	if own.err != nil && !errors.Is(own.err, quota.ErrNotApplied) {
		return 0
	}
	return surplus - own.Moved
}
