// Package line keeps the lines of callers who wait for a token bucket with a maxWait.
//
// No queue is stored. A caller takes its tokens at once, into debt, and is told its turn: the time
// at which the refill has paid that debt. A line is therefore a bucket's debt.
//
// A turn cannot be called back. If the debt vanished, because the bucket moved to another region,
// got a faster refill or was lost with its Redis, the same turns would be handed out again. So a
// node remembers the debt behind the last turn that it has handed out, and puts it back. The node
// with the last turn of all knows the whole line.
//
// The stage of a check that asks the store for a turn is in regional/line.go.
package line

import (
	"fmt"
	"time"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/memstore"
)

// maxSeconds keeps a time within the range of a time.Duration.
const maxSeconds = 1e9

// UntilPaid returns the time until a bucket's level passes 0. It is negative if there are tokens.
func UntilPaid(level, refill float64) time.Duration {
	return time.Duration(max(-maxSeconds, min(maxSeconds, -level/refill)) * float64(time.Second))
}

// Length returns the time until the last turn in a bucket at this level. It is 0 for a debt beyond
// the policy's maxWait, which comes from a Settle and not from waiting callers.
func Length(bucket *quota.Limit, level float64) time.Duration {
	if wait := memstore.RefillTime(max(0, -level) / bucket.Refill); wait <= time.Duration(bucket.Policy.MaxWait) {
		return wait
	}
	return 0
}

// Ticket returns the entry that records the turn of a request id in the bucket with this key.
// It includes the attributes, because customers in one line can use the same ids.
func Ticket(key string, attributes map[string]string, id string) quota.Entry {
	return quota.RequestEntry(key, fmt.Sprintf("turn %s %q %s", key, attributes, id))
}

// UntilTurn returns the wait of a repeated check that found its ticket at this level. A ticket is
// a small bucket that the store charges as of the turn, so it is in debt until then.
func UntilTurn(ticket *quota.Entry, level float64) time.Duration {
	return memstore.RefillTime(max(0, -level) / ticket.Refill)
}
