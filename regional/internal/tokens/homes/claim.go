package homes

import (
	"context"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
	"github.com/weirhq/weir/regional/internal/tokens/round"
)

// claim collects the answers of the other regions to a claim that this region's store holds.
type claim struct {
	home.Claim
	keeper *Keeper
	bucket parts.Bucket
	voters []string

	mu      sync.Mutex
	waiting int // voters that have not answered; 0 once the claim is decided
	frozen  float64
	// decided is closed when the store has the result. end is then nil if the claim has won, or the store failed.
	decided chan struct{}
	end     *home.End
}

// claimTime is how long a claim stands.
func claimTime(p *quota.Policy) time.Duration { return 2 * cluster.PeerTimeout(p) }

// newClaim returns the claim that the store has just recorded. One without voters has won already.
func (k *Keeper) newClaim(ctx context.Context, b parts.Bucket, stored home.Claim) *claim {
	c := &claim{Claim: stored, keeper: k, bucket: b, decided: make(chan struct{})}
	for _, region := range k.self.Active() {
		if k.self.Votes(region) {
			c.voters = append(c.voters, region)
		}
	}
	c.waiting = len(c.voters)
	if c.waiting == 0 {
		c.win(ctx, 0, 0)
	}
	return c
}

// count takes one region's answer, and reports whether all have now agreed. The caller must then call win. The first refusal loses the claim.
func (c *claim) count(ctx context.Context, r parts.Reply) (unanimous bool) {
	c.mu.Lock()
	open := c.waiting > 0
	if open && r.Agreed {
		c.waiting, c.frozen = c.waiting-1, c.frozen+r.Frozen
		unanimous = c.waiting == 0
	} else {
		c.waiting = 0
	}
	c.mu.Unlock()
	if open && !r.Agreed {
		c.decide(ctx, home.Lose, 0)
	}
	return unanimous
}

// win implements round.Plan.Gain.
func (c *claim) win(ctx context.Context, surplus, lacking float64) round.Grant {
	own := c.decide(ctx, home.Win, lacking-surplus)
	g := grantOf(own)
	if surplus > lacking {
		g.Tokens = lacking + own.RestOf(surplus-lacking)
	} else {
		g.Tokens += surplus
	}
	return g
}

// decide stores the result. A new home gives the wanted tokens, or takes negative ones. After an error the claim expires.
func (c *claim) decide(ctx context.Context, step home.Step, want float64) parts.Reply {
	defer close(c.decided)
	own, err := c.keeper.step(ctx, c.bucket, func(v *home.Visit) {
		v.Step, v.Claim, v.Frozen, v.Voters, v.Loan.Want = step, c.Claim, c.frozen, len(c.voters), want
	})
	c.end = own.End
	return parts.Reply{Level: own, Region: c.keeper.self.Region, Err: err}
}

// release waits for the decision. If the claim has lost, it thaws a region that agreed, or may have.
func (c *claim) release(ctx context.Context, r parts.Reply) {
	<-c.decided
	if c.end != nil && (r.Agreed || r.Err != nil) {
		c.keeper.tell(ctx, r.Region, c.bucket, c.end)
	}
}

// thaw tells all voters that the claim has lost, and returns the parts that answered.
func (c *claim) thaw(ctx context.Context) (voters []round.Grant) {
	for _, r := range c.keeper.parts.TransferAll(ctx, c.voters, parts.Transfer{Bucket: c.bucket, Op: parts.Read, Message: home.Message{End: c.end}}) {
		if r.Err == nil {
			voters = append(voters, r.Grant())
		}
	}
	return voters
}

// renew sends the claim of a home in the background. If it loses, the home ends, which tells all regions.
func (k *Keeper) renew(ctx context.Context, b parts.Bucket, stored home.Claim) {
	k.rounds.Go(func() {
		c := k.newClaim(ctx, b, stored)
		request := parts.Transfer{Bucket: b, Op: parts.Read, Message: home.Message{Step: home.Propose, Claim: stored}}
		background.Parallel(c.voters, func(_ int, region string) {
			if c.count(ctx, k.parts.TransferIn(ctx, region, request)) {
				c.win(ctx, 0, 0)
			}
		})
	})
}

// Decline tells the store that this node has too many rounds in flight to send a claim.
func (k *Keeper) Decline(ctx context.Context, b parts.Bucket) {
	if k.parts.PlaceBucket(k.self.Policy(b.Policy), b).Follows {
		_, _ = k.step(ctx, b, func(v *home.Visit) { v.Step = home.Decline }) // the next check asks again
	}
}
