package parts

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/tokens/round"
)

// Bucket names a token bucket. Each region applies its own share to its numbers.
type Bucket = round.Bucket

// Op is what a Transfer does to a region's part.
type Op int

// The operations. Their values are those of weir.v1.TransferOp.
const (
	Read      Op = iota + 1 // changes nothing
	Withdraw                // takes up to Amount, as far as tokens are there
	Deposit                 // adds up to Amount, as far as there is room
	Debit                   // takes Amount as a debt, evenly from all sub-buckets
	Replicate               // takes Amount that another region admitted under scope: replicated
	Report                  // lowers the estimate by Amount, which another region spent
	Credit                  // like Deposit, but evenly into all sub-buckets
)

func (op Op) adds() bool { return op == Deposit || op == Credit }

// Transfer is one operation on a region's part of a bucket.
type Transfer struct {
	Bucket
	// Message travels only if it names its sender, who then sees that the bucket can have a learned home.
	home.Message
	Op     Op
	Amount float64
	// Fraction of the part that a Withdraw takes at least, so that the next checks need not ask.
	Fraction float64
	// Keep is the level of the whole limit whose share a Withdraw leaves in the part.
	Keep float64
	// UseLocal permits the nodes' local parts when the region's store fails.
	UseLocal bool
	// MinTimeout extends the time that another region has to reply.
	MinTimeout time.Duration
	// Patience is how long the call to another region may wait for others to share its request.
	Patience time.Duration
}

// Level is the state of a region's part after a Transfer.
type Level struct {
	quota.Balance
	home.Reply
	// Share of the limit that the region holds.
	Share float64
	// local says that the nodes' local parts stood in for the store.
	local bool
	// Effect is set only for this region's own store.
	home.Effect
}

// maxDebt is how far below zero a bucket may go.
const maxDebt = 1e15

// Loan encodes a transfer with the numbers of the whole limit.
func (t Transfer) Loan() quota.Loan { return t.LoanFor(1, 1) }

// LoanFor is Loan for a part with these shares of the capacity and the refill.
func (t Transfer) LoanFor(share, refillShare float64) quota.Loan {
	loan := quota.Loan{Policy: t.Policy, Key: t.Key, Capacity: share * t.Capacity, Refill: refillShare * t.Refill}
	switch t.Op {
	case Withdraw:
		loan.Want, loan.Part, loan.Keep = t.Amount, t.Fraction, share*t.Keep
	case Deposit, Credit:
		loan.Want = -t.Amount
	case Debit, Replicate:
		loan.Want, loan.Keep = t.Amount, -maxDebt
	case Read, Report:
	}
	return loan
}

// Serve is Transfer for another region. The level's Reply counts even with an error.
func (k *Keeper) Serve(ctx context.Context, t Transfer) (Level, error) {
	if t.From != "" {
		level, err := k.Transfer(ctx, t)
		return Level{Balance: level.Balance, Reply: level.Reply, Share: level.Share}, err
	}

	// The sender sees no learned home. This region may, if it has another revision of the policy.
	t.Message = home.Message{}
	if t.Op == Withdraw || t.Op == Report {
		t.Step = home.Spend
	}
	level, err := k.Transfer(ctx, t)
	return Level{Balance: level.Balance, Share: level.Share}, err
}

// Transfer applies an operation to this region's part of a bucket.
func (k *Keeper) Transfer(ctx context.Context, t Transfer) (Level, error) {
	policy := k.self.Policy(t.Policy)
	place := k.PlaceBucket(policy, t.Bucket)

	// A request that only evens out the parts may have been planned before a reset filled them.
	evensOut := t.Op == Withdraw && t.Amount == 0 && t.Keep > 0
	if evensOut && k.resetSince(t.Key, time.Now().Add(-cluster.PeerTimeout(policy))) {
		t.Fraction = 0
	}

	var tally quota.Tally
	if t.Op == Report || t.Op == Replicate {
		tally = quota.Tally{Kind: quota.SpentElsewhere, Amount: t.Amount}
	}
	level, err := k.transferInStore(ctx, t, &place, tally)
	// A deposit that may have reached the store must not be made again.
	if err != nil && t.UseLocal && k.memoryStandsIn(t, err) {
		return Level{Balance: k.transferWithoutStore(ctx, t), Reply: level.Reply, Share: place.Share, local: true}, nil
	}
	if t.Op == Report && t.Amount < 0 {
		k.notify(ctx, Notice{Key: t.Key})
	}
	return level, err
}

func (k *Keeper) transferInStore(ctx context.Context, t Transfer, place *cluster.Placement, tally quota.Tally) (level Level, err error) {
	level.Share = place.Share
	// A sender that sees a home gets an answer about it, also from a node that does not know the policy yet.
	senderSeesLearnedHome := t.From != "" && k.learnedHomes != nil && !place.HasFixedHome && place.SubBuckets == 1
	switch {
	case place.Follows || senderSeesLearnedHome:
		return k.learnedHomes.Visit(ctx, t, place, tally)
	case place.SubBuckets == 1:
		loan := t.LoanFor(place.Share, place.RefillShare())
		loan.NotIntoDebt = hasLine(k.self.Policy(t.Policy)) // a smaller debt would give the next check a turn that is taken
		level.Balance, err = k.lendTracked(ctx, loan, place.Tracking, tally)
		if t.Op == Withdraw && place.Tracking.StoresShare {
			err = k.restoreIfLate(t.Bucket, err)
		}
	default:
		level.Balance, err = k.transferSpread(ctx, t, place, tally)
	}
	return level, err
}

func (k *Keeper) lendTracked(ctx context.Context, loan quota.Loan, tracking quota.Tracking, tally quota.Tally) (quota.Balance, error) {
	if tracking.Enabled() {
		return k.store.LendTracked(ctx, loan, tracking, tally)
	}
	moved, left, err := k.store.Lend(ctx, loan)
	return quota.Balance{Moved: moved, Left: left}, err
}

// Reply is the outcome of a transfer in one region. After an error the level is zero, apart from StoreDown.
type Reply struct {
	Level
	Region string
	Err    error
}

// thawed returns the reply of an away copy as that of the part which it is again if the claim loses.
func (r Reply) thawed() Reply {
	if r.Role == home.Away && r.FrozenShare != nil {
		r.Role = home.Part
		r.Share = *r.FrozenShare
	}
	return r
}

// TransferHere is TransferIn for this region.
func (k *Keeper) TransferHere(ctx context.Context, t Transfer) Reply {
	return k.TransferIn(ctx, k.self.Region, t)
}

// TransferIn applies a transfer in any region.
func (k *Keeper) TransferIn(ctx context.Context, region string, t Transfer) Reply {
	var level Level
	var err error
	if region == k.self.Region {
		level, err = k.Transfer(ctx, t)
	} else {
		level, err = k.send(ctx, region, t)
	}
	if err != nil {
		level = Level{Reply: home.Reply{StoreDown: level.StoreDown}}
	}
	return Reply{Level: level, Region: region, Err: err}
}

// send applies a transfer in another region.
func (k *Keeper) send(ctx context.Context, region string, t Transfer) (Level, error) {
	policy := k.self.Policy(t.Policy)
	// The time in which the call waits for its batch is not the other region's.
	ctx, cancel := context.WithTimeout(ctx, t.Patience+max(cluster.PeerTimeout(policy), t.MinTimeout))
	defer cancel()
	if k.PlaceBucket(policy, t.Bucket).Follows {
		t.From = k.self.Region
	}
	level, err := k.peers.Transfer(ctx, region, t)
	if level.StoreDown > 0 {
		k.self.NoteStoreDown(region, level.StoreDown)
	}
	return level, err
}

// TransferAll applies the same transfer in several regions at once.
func (k *Keeper) TransferAll(ctx context.Context, regions []string, t Transfer) Replies {
	all := make(Replies, len(regions))
	background.Parallel(regions, func(i int, region string) { all[i] = k.TransferIn(ctx, region, t) })
	return all
}
