package regional

import (
	"context"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
	"github.com/weirhq/weir/regional/internal/tokens/round"
)

// The types of the calls that move tokens between nodes.
type (
	// Bucket names a token bucket, and holds the numbers of the whole limit.
	Bucket = round.Bucket
	// Op is what a Transfer does.
	Op = parts.Op
	// Transfer is one operation on a region's part of a bucket.
	Transfer = parts.Transfer
	// Level is the state of that part afterwards.
	Level = parts.Level
	// Borrowed is the answer to a short check.
	Borrowed = round.Borrowed
	// Notice tells a node that a limit has more room than the node remembers.
	Notice = parts.Notice
)

// Transfer applies another region's operation to this region's part of a bucket.
func (l *Limiter) Transfer(ctx context.Context, t Transfer) (Level, error) {
	return l.tokens.Serve(ctx, t)
}

// TransferLocal applies a transfer to this node's local part of a bucket.
func (l *Limiter) TransferLocal(ctx context.Context, t Transfer) Level {
	return l.tokens.TransferLocal(ctx, t)
}

// Borrow serves a short check of another node in this region from the other regions' parts.
// A loan that wants nothing borrows ahead.
func (l *Limiter) Borrow(ctx context.Context, loan quota.Loan) Borrowed {
	ctx, cancel := deadlineOf(ctx).forWaits(ctx) // tokens granted after the neighbour has left would be lost
	defer cancel()
	return l.tokens.Rounds.Serve(ctx, loan)
}

// Forget drops this node's cached denial of a key.
func (l *Limiter) Forget(ctx context.Context, n Notice) {
	l.floods.Forget(n.Key)
	l.tokens.Forget(ctx, n)
}
