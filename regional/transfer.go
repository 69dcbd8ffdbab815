package regional

import (
	"context"
	"errors"

	"github.com/weirhq/weir/quota"
)

// Bucket identifies a token bucket and holds the numbers of the whole limit.
// Each region applies its own share to them.
type Bucket struct {
	Policy, Key      string
	Capacity, Refill float64
}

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
	Op     Op
	Amount float64
	// Fraction of the part that a Withdraw takes at least, so that the next checks need not ask.
	Fraction float64
	// Keep is the level of the whole limit whose share a Withdraw leaves in the part.
	Keep float64
	// UseLocal permits the nodes' local parts when the region's store fails.
	UseLocal bool
}

// Level is the state of a region's part after a Transfer.
type Level struct {
	quota.Balance
	// Share of the limit that the region holds.
	Share float64
	// local says that the nodes' local parts stood in for the store.
	local bool
}

// maxDebt is how far below zero a bucket may go.
const maxDebt = 1e15

// Loan encodes a transfer for stores, and for nodes that only know Lend.
func (t Transfer) Loan() quota.Loan { return t.loanFor(1) }

func (t Transfer) loanFor(share float64) quota.Loan {
	loan := quota.Loan{Policy: t.Policy, Key: t.Key, Capacity: share * t.Capacity, Refill: share * t.Refill}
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

func bucketOf(loan quota.Loan) Bucket {
	return Bucket{Policy: loan.Policy, Key: loan.Key, Capacity: loan.Capacity, Refill: loan.Refill}
}

// Lend is Transfer for a loan with the numbers of the whole limit. left excludes what the loan says to keep.
func (l *Limiter) Lend(ctx context.Context, loan quota.Loan) (moved, left float64, err error) {
	t := Transfer{Bucket: bucketOf(loan), Op: Withdraw, Amount: loan.Want, Fraction: loan.Part, Keep: loan.Keep}
	if loan.Want < 0 {
		t.Op, t.Amount = Deposit, -loan.Want
	} else if loan.Keep <= -maxDebt {
		t.Op = Replicate
	}
	level, err := l.Transfer(ctx, t)
	if loan.Keep > 0 {
		level.Left = max(0, level.Left-level.Share*loan.Keep)
	}
	return level.Moved, level.Left, err
}

// Transfer applies an operation to this region's part of a bucket.
func (l *Limiter) Transfer(ctx context.Context, t Transfer) (Level, error) {
	place := l.placeBucket(l.policy(t.Policy), t.Bucket)
	var tally quota.Tally
	if t.Op == Report || t.Op == Replicate {
		tally = quota.Tally{Kind: quota.SpentElsewhere, Amount: t.Amount}
	}
	var balance quota.Balance
	var err error
	if place.subBuckets == 1 {
		balance, err = l.lendTracked(ctx, t.loanFor(place.share), place.tracking, tally)
	} else {
		balance, err = l.transferSpread(ctx, t, &place, tally)
	}
	// A deposit that may have reached the store must not be made again.
	if err != nil && t.UseLocal && (!t.Op.adds() || errors.Is(err, quota.ErrNotApplied)) {
		return Level{Balance: l.transferWithoutStore(ctx, t), Share: place.share, local: true}, nil
	}
	if t.Op == Report && t.Amount < 0 {
		l.notifyRegion(ctx, Notice{Key: t.Key})
	}
	return Level{Balance: balance, Share: place.share}, err
}

func (l *Limiter) lendTracked(ctx context.Context, loan quota.Loan, tracking quota.Tracking, tally quota.Tally) (quota.Balance, error) {
	if store, ok := l.Store.(TrackingStore); ok && tracking.Enabled() {
		return store.LendTracked(ctx, loan, tracking, tally)
	}
	moved, left, err := l.Store.Lend(ctx, loan)
	return quota.Balance{Moved: moved, Left: left}, err
}

// regionLevel is the outcome of a transfer in one region. After an error the level is zero.
type regionLevel struct {
	Level
	region string
	err    error
}

// transferIn applies a transfer in any region.
func (l *Limiter) transferIn(ctx context.Context, region string, t Transfer) regionLevel {
	var level Level
	var err error
	if region == l.Region {
		level, err = l.Transfer(ctx, t)
	} else {
		ctx, cancel := context.WithTimeout(ctx, peerTimeout(l.policy(t.Policy)))
		defer cancel()
		level, err = l.regionPeers().Transfer(ctx, region, t)
		l.Metrics.asked(region, err)
	}
	if err != nil {
		return regionLevel{region: region, err: err}
	}
	return regionLevel{Level: level, region: region}
}

// transferAll applies the same transfer in several regions at once.
func (l *Limiter) transferAll(ctx context.Context, regions []string, t Transfer) levels {
	all := make(levels, len(regions))
	parallel(regions, func(i int, region string) { all[i] = l.transferIn(ctx, region, t) })
	return all
}
