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
		c.decide(ctx, home.Win)
	}
	return c
}

// count takes one region's answer, and reports whether it has won the claim. The last agreement or the first refusal decides the claim.
func (c *claim) count(ctx context.Context, r parts.Reply) (won bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.waiting == 0:
	case !r.Agreed:
		c.waiting = 0
		c.decide(ctx, home.Lose)
	default:
		c.waiting--
		c.frozen += r.Frozen
		if c.waiting == 0 {
			return c.decide(ctx, home.Win) == home.Home
		}
	}
	return false
}

func (c *claim) decide(ctx context.Context, step home.Step) home.Role {
	defer close(c.decided)
	own, _ := c.keeper.step(ctx, c.bucket, func(v *home.Visit) { // after an error the claim expires
		v.Step, v.Claim, v.Frozen, v.Voters = step, c.Claim, c.frozen, len(c.voters)
	})
	c.end = own.End
	return own.Role
}

// release waits for the decision. If the claim has lost, it thaws a region that agreed, or may have.
func (c *claim) release(ctx context.Context, r parts.Reply) {
	<-c.decided
	if c.end != nil && (r.Agreed || r.Err != nil) {
		c.keeper.tell(ctx, r.Region, c.bucket, c.end)
	}
}

// renew sends the claim of a home in the background. If it loses, the home ends, which tells all regions.
func (k *Keeper) renew(ctx context.Context, b parts.Bucket, stored home.Claim) {
	k.rounds.Go(func() {
		c := k.newClaim(ctx, b, stored)
		request := parts.Transfer{Bucket: b, Op: parts.Read, Message: home.Message{Step: home.Propose, Claim: stored}}
		background.Parallel(c.voters, func(_ int, region string) { c.count(ctx, k.parts.TransferIn(ctx, region, request)) })
	})
}

// Decline tells the store that this node has too many rounds in flight to send a claim.
func (k *Keeper) Decline(ctx context.Context, b parts.Bucket) {
	if k.parts.PlaceBucket(k.self.Policy(b.Policy), b).Follows {
		_, _ = k.step(ctx, b, func(v *home.Visit) { v.Step = home.Decline }) // the next check asks again
	}
}
