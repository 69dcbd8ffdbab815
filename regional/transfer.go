package regional

import (
	"context"
	"time"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/tokens"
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
}

// Borrowed is the answer to a short check.
type Borrowed struct {
	Granted bool
	// Others estimates what the other regions have left. If Exhausted, it includes this region.
	Others float64
	// Wait is how long the region denies this cost without asking again.
	Wait time.Duration
	// Exhausted says that the regions together had too little, as opposed to answering too late.
	Exhausted bool
}

// Notice tells a node that a limit has more room than the node remembers.
type Notice struct {
	Key string
	// Reset says that the limit is full, so tokens and charges in the node's memory are void.
	Reset bool
}

// Loan encodes a transfer for stores, and for nodes that only know Lend.
func (t Transfer) Loan() quota.Loan { return t.internal().Loan() }

func (t Transfer) internal() tokens.Transfer {
	return tokens.Transfer{Bucket: tokens.Bucket(t.Bucket), Op: tokens.Op(t.Op), Amount: t.Amount, Fraction: t.Fraction, Keep: t.Keep, UseLocal: t.UseLocal}
}

func exportTransfer(t tokens.Transfer) Transfer {
	return Transfer{Bucket: Bucket(t.Bucket), Op: Op(t.Op), Amount: t.Amount, Fraction: t.Fraction, Keep: t.Keep, UseLocal: t.UseLocal}
}

// Lend is Transfer for a loan with the numbers of the whole limit. left excludes what the loan says to keep.
func (l *Limiter) Lend(ctx context.Context, loan quota.Loan) (moved, left float64, err error) {
	return l.tokens.Lend(ctx, loan)
}

// Transfer applies an operation to this region's part of a bucket.
func (l *Limiter) Transfer(ctx context.Context, t Transfer) (Level, error) {
	level, err := l.tokens.Transfer(ctx, t.internal().FromOlderNode())
	return Level{Balance: level.Balance, Share: level.Share}, err
}

// visit is Limiter.Transfer with a message and its reply. Only Weir's own nodes call it.
func (l *Limiter) visit(ctx context.Context, t Transfer, m home.Message) (Level, home.Reply, error) {
	transfer := t.internal()
	transfer.Message = m
	level, err := l.tokens.Transfer(ctx, transfer)
	return Level{Balance: level.Balance, Share: level.Share}, level.Reply, err
}

// TransferLocal applies a transfer to this node's local part of a bucket.
func (l *Limiter) TransferLocal(ctx context.Context, t Transfer) Level {
	level := l.tokens.TransferLocal(ctx, t.internal())
	return Level{Balance: level.Balance, Share: level.Share}
}

// Borrow serves a short check of another node in this region from the other regions' parts.
// A loan that wants nothing borrows ahead.
func (l *Limiter) Borrow(ctx context.Context, loan quota.Loan) Borrowed {
	ctx, cancel := deadlineOf(ctx).forWaits(ctx) // tokens granted after the neighbour has left would be lost
	defer cancel()
	return Borrowed(l.tokens.Rounds.Serve(ctx, loan))
}

// Forget drops this node's cached denial of a key.
func (l *Limiter) Forget(ctx context.Context, n Notice) {
	l.floods.Forget(n.Key)
	l.tokens.Forget(ctx, tokens.Notice(n))
}
