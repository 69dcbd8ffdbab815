package cluster

import (
	"errors"
	"fmt"
	"time"

	"github.com/weirhq/weir/quota"
)

const (
	// FailureWait is the retry advice of a denial that is due to a failure and not to the limit.
	FailureWait = time.Second
	// MaxAnswerMargin is the most time that is kept for an answer to reach a caller with a deadline.
	MaxAnswerMargin = 10 * time.Millisecond
)

// BorrowWait is how long a check of this policy may wait for another region.
func BorrowWait(p *quota.Policy) time.Duration {
	if p != nil && p.BorrowWait != nil {
		return time.Duration(*p.BorrowWait)
	}
	return quota.DefaultBorrowWait
}

// PeerTimeout bounds a call to another region that outlives its check. Tokens that take
// longer are dropped, because their bucket refills while they travel. A short borrowWait
// does not shorten it: late tokens still serve the next checks.
func PeerTimeout(p *quota.Policy) time.Duration {
	return 2 * max(BorrowWait(p), quota.DefaultBorrowWait)
}

// NotApplied marks the error of a call that certainly changed nothing.
func NotApplied(err error) error { return fmt.Errorf("%w: %w", quota.ErrNotApplied, err) }

// PartlyApplied hides that the last of several steps was not applied.
func PartlyApplied(err error) error { return errors.New("applied in part: " + err.Error()) }
