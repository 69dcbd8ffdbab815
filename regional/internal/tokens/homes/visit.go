package homes

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
)

const (
	// maxRefillSeconds keeps the life of a home, which is twice the refill time, exact in the scripts.
	maxRefillSeconds = 366 * 24 * 60 * 60
	// minStoreOutage is how long a store must fail before the other regions stop using it as a home.
	minStoreOutage = 250 * time.Millisecond
)

// Follows reports whether a bucket that is not kept whole anyway can have a learned home.
func (k *Keeper) Follows(p *quota.Policy, b parts.Bucket) bool {
	return !k.self.Alone() && home.Learned(p) && b.Capacity < maxRefillSeconds*b.Refill && k.peers.KeepHomes()
}

// newVisit returns a transfer as the store of this region needs it.
func (k *Keeper) newVisit(t parts.Transfer, place *cluster.Placement) *home.Visit {
	policy := k.self.Policy(t.Policy)
	return &home.Visit{
		Terms: k.self.Terms(t.Capacity, t.Refill), Message: t.Message, Loan: t.LoanFor(place.Share, place.RefillShare()),
		Tracking: place.Tracking, ClaimFor: claimTime(policy), ByEstimate: k.claimsByEstimate(policy),
	}
}

// Visit implements parts.LearnedHomes.
func (k *Keeper) Visit(ctx context.Context, t parts.Transfer, place *cluster.Placement, tally quota.Tally) (parts.Level, error) {
	v := k.newVisit(t, place)
	v.Tally = tally
	if t.Step == home.Indebt {
		v.Debt = t.Amount
	}
	level, err := k.visit(ctx, t.Bucket, place, v)
	if tally.Kind == "" { // the caller of a tally sends its report
		k.parts.Estimates.ReportLater(t.Bucket, level.Estimate.Report)
	}
	if err == nil && t.Op == parts.Withdraw && t.From != "" && level.Role == home.Part {
		k.parts.Relay(t.Bucket, t.From, level)
	}
	return level, err
}

// IsPart implements parts.LearnedHomes.
func (*Keeper) IsPart(l parts.Level) bool { return l.Role == home.Part }

// Holder implements parts.LearnedHomes.
func (*Keeper) Holder(r parts.Reply) string {
	if r.Role == home.Away {
		return r.At
	}
	return r.Region
}

// step applies a step without a transfer to this region's copy. set chooses the step and its arguments.
func (k *Keeper) step(ctx context.Context, b parts.Bucket, set func(v *home.Visit)) (parts.Level, error) {
	place := k.parts.PlaceBucket(k.self.Policy(b.Policy), b)
	v := k.newVisit(parts.Transfer{Bucket: b, Op: parts.Read}, &place)
	set(v)
	level, err := k.visit(ctx, b, &place, v)
	k.parts.Estimates.ReportLater(b, level.Estimate.Report)
	return level, err
}

// visit calls the store, and tells the regions that the outcome concerns.
func (k *Keeper) visit(ctx context.Context, b parts.Bucket, place *cluster.Placement, v *home.Visit) (parts.Level, error) {
	if v.StoreDown > 0 {
		k.self.NoteStoreDown(v.From, v.StoreDown)
		v.Terms = k.self.Terms(b.Capacity, b.Refill)
	}
	o, err := k.store.Visit(ctx, v)
	if v.Step == home.Reset {
		k.notify(ctx, parts.Notice{Key: b.Key, Reset: true})
	}
	if err != nil {
		return parts.Level{Reply: home.Reply{StoreDown: k.storeDown(ctx, b)}}, err
	}
	level := parts.Level{Balance: o.Balance, Reply: o.Reply, Share: place.Share, Effect: o.Effect}
	switch o.Role {
	case home.Home:
		level.Share = 1
	case home.Away:
		level.Share = 0
		k.self.NoteAway(o.At)
		if (v.Step == home.Spend || v.Step == home.Propose) && v.From != o.At { // a part stands beside the home, or the home has ended
			k.work.TryGo(func() {
				k.atHome(context.WithoutCancel(ctx), o.At, parts.Transfer{Bucket: b, Op: parts.Read, Message: home.Message{Step: home.Spend}, MinTimeout: slowLink})
			})
		}
	case home.Part, home.Stranded:
	}
	k.metrics.HomeEvent(o.Event)
	// A reset goes to all regions anyway, and a node that declines has no room for further calls.
	if v.Step != home.Reset && v.Step != home.Decline && o.Ended {
		stray := v.Step == home.Stray || v.Step == home.Repay
		for _, region := range k.self.OtherRegions() {
			if !stray || region != v.From { // that region reads the end in the reply
				k.work.TryGo(func() { k.tell(context.WithoutCancel(ctx), region, b, o.End) })
			}
		}
	}
	return level, nil
}

func (k *Keeper) storeDown(ctx context.Context, b parts.Bucket) time.Duration {
	if down := k.store.Down(ctx, b.Key); down >= minStoreOutage {
		return down
	}
	return 0
}

// tell sends this region's End to another. If it is lost, the next contact between the two repeats it.
func (k *Keeper) tell(ctx context.Context, region string, b parts.Bucket, end *home.End) {
	k.parts.TransferIn(ctx, region, parts.Transfer{Bucket: b, Op: parts.Read, Message: home.Message{End: end}, MinTimeout: slowLink})
}

// RepeatEnds implements parts.LearnedHomes.
func (k *Keeper) RepeatEnds(ctx context.Context, b parts.Bucket, survey parts.Replies) {
	ends := map[string]*home.End{}
	for _, r := range survey {
		ends[r.Region] = r.End
	}

	background.Parallel(survey, func(i int, r parts.Reply) {
		if r.Role != home.Away || ends[r.At] == nil {
			return
		}

		// Only the home's own message counts. A Spend of another region makes the copy ask for that.
		contact := home.Message{Step: home.Spend, End: ends[k.self.Region]}
		r = k.parts.TransferIn(ctx, r.Region, parts.Transfer{Bucket: b, Op: parts.Read, Message: contact})
		if r.Role == home.Away && background.Sleep(ctx, cluster.PeerTimeout(k.self.Policy(b.Policy))/2) {
			r = k.parts.TransferIn(ctx, r.Region, parts.Transfer{Bucket: b, Op: parts.Read})
		}
		survey[i] = r
	})
}

// atHome applies a transfer in the region at which this one is away. If that home has ended, this region is a part afterwards.
func (k *Keeper) atHome(ctx context.Context, region string, t parts.Transfer) parts.Reply {
	r := k.parts.TransferIn(ctx, region, t)
	k.hearEnd(ctx, t, r)
	return r
}

// hearEnd passes the End in the reply to a request on to this region's copy. If that fails, the next reply repeats it.
func (k *Keeper) hearEnd(ctx context.Context, request parts.Transfer, r parts.Reply) {
	if r.End == nil {
		return
	}
	_, _ = k.step(ctx, request.Bucket, func(v *home.Visit) {
		v.From, v.End = r.Region, r.End
		// All estimates start at the home's level, which lacks the tokens that it lent last. They are not spent yet.
		if r.Ended && request.Op == parts.Withdraw {
			v.Tally = quota.Tally{Kind: quota.SpentHere, Amount: -r.Moved}
		}
	})
}

// Reset fills a bucket that follows its customer, in all regions. No region claims it for a minute,
// since a claim could win between the reset of one region and that of another.
func (k *Keeper) Reset(ctx context.Context, c *cluster.Placed) error {
	return k.parts.TransferAll(ctx, k.self.Regions(), parts.Transfer{Bucket: parts.BucketOf(c), Op: parts.Read, Message: home.Message{Step: home.Reset}}).Failures()
}
