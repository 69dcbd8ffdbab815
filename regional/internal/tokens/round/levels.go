package round

import (
	"maps"
	"time"

	"github.com/weirhq/weir/regional/internal/memstore"
)

// A bucket drains fast when it spends borrowed tokens within fastDrainTime,
// and they exceed fastDrainRate times its refill by more than fastDrainTokens.
const (
	fastDrainTime   = 250 * time.Millisecond
	fastDrainRate   = 8
	fastDrainTokens = 3
)

// levels is what the replies to a queue's rounds have said about the tokens in each region.
type levels struct {
	own     Grant            // the last reply of this region's copy
	lenders map[string]Grant // the last reply of each other region, unless it failed

	others  float64 // the tokens in all other regions at heardAt
	heardAt time.Time

	lostAt time.Time // when a round last went without a complete reply
	lateAt time.Time // when the last Late grant came
}

func (l *levels) noteOwn(g Grant) {
	if g.Whole {
		clear(l.lenders)
	}
	l.own = g
}

func (l *levels) noteLender(g Grant) {
	// A reply for the whole bucket cannot be added to any other.
	maps.DeleteFunc(l.lenders, func(lender string, earlier Grant) bool {
		return g.Whole || earlier.Whole || lender == g.Lender
	})
	if g.Arrival != Failed {
		l.lenders[g.Lender] = g
	}
	if g.Arrival == Late {
		l.lateAt = time.Now()
	}

	l.heardAt = time.Now()
	l.others = 0
	for _, lender := range l.lenders {
		l.others += lender.Left
	}
}

// assumeStoreIsBack has the next surplus offered to the store, even if the last reply came from memory.
func (l *levels) assumeStoreIsBack() {
	if l.own.Arrival == FromMemory {
		l.own.Arrival = InTime
	}
}

// lessDebts subtracts the debts of all regions from a number of tokens.
func (l *levels) lessDebts(tokens float64) float64 {
	tokens += min(0, l.own.Left)
	for _, lender := range l.lenders {
		tokens += min(0, lender.Left)
	}
	return tokens
}

// elsewhere estimates the tokens outside this region, which has the given share of the bucket.
func (l *levels) elsewhere(b Bucket, share float64) float64 {
	refilled := time.Since(l.heardAt).Seconds() * (1 - share) * b.Refill
	return min((1-share)*b.Capacity, l.others+refilled)
}

// drainsFast reports whether the last borrowed tokens were spent so quickly that the next round should fetch all.
func (l *levels) drainsFast(b Bucket) bool {
	borrowed := 0.0
	for _, lender := range l.lenders {
		borrowed += lender.Tokens
	}

	since := time.Since(l.heardAt)
	return since < fastDrainTime && borrowed > fastDrainTokens+fastDrainRate*b.Refill*since.Seconds()
}

func (q *queue) elsewhere(share float64) float64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.levels.elsewhere(q.bucket, share)
}

func (q *queue) lastOthers() float64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.levels.others
}

func (q *queue) inDebt() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.levels.own.Left < -epsilon
}

func (q *queue) noteLostReply() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.levels.lostAt = time.Now()
}

// lostReplyLately reports whether the bucket may lack tokens that nobody has spent. A failure loses tokens
// and wastes refill, which matters until the bucket has had time to refill, for a minute at most.
func (q *queue) lostReplyLately() bool {
	q.mu.Lock()
	defer q.mu.Unlock()

	refillTime := memstore.RefillTime(q.bucket.Capacity / q.bucket.Refill)
	return time.Since(q.levels.lostAt) <= min(time.Minute, refillTime)
}

func (q *queue) lateReplySince(t time.Time) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.levels.lateAt.After(t)
}
