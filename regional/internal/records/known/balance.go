package known

import (
	"time"

	"github.com/weirhq/weir/quota"
)

// answer is a held record as of the last answer of another copy, or else as the node last saw it.
type answer struct {
	// at is zero before the first answer.
	at time.Time
	// used is the usage in the record, beyond grants and resets.
	used int64
	// held is the sum of the corrections that all nodes held.
	held int64
	// own and booked are what the node's checks and its booked corrections had added since the record was opened.
	own    int64
	booked int64
}

// Balance is what a node knows of a held record for admission.
type Balance struct {
	// AtAnswer is what was left at the last answer of another copy, net of held corrections.
	AtAnswer int64
	// Own is what this node has charged since, and Told what others say that they have.
	Own  int64
	Told int64
	// Corrected is the sum of the corrections since.
	Corrected int64

	// Charged is what this node has charged since it opened the record.
	Charged int64
	// Given is Record.Granted plus Record.Waived.
	Given int64
	// AnsweredAt is zero before the first answer.
	AnsweredAt time.Time
	// Last is the node's last decision.
	Last Verdict
}

// Left returns what the customer has now.
func (b Balance) Left() int64 { return b.AtAnswer - b.Own - b.Told - b.Corrected }

// Verdict is a decision on a held record.
type Verdict uint8

// The verdicts.
const (
	Undecided Verdict = iota
	Denied
	Charged  // the node's writer has the cost
	TimedOut // the cost counts for admission only, because the store may have charged it
)

// Balance returns that under a limit.
func (h *HeldRecord) Balance(limit int64) Balance {
	h.table.mu.Lock()
	defer h.table.mu.Unlock()
	return h.balanceLocked(limit)
}

// Decide applies the verdict of a judge to a cost in one step, and returns the balance before that.
// The judge runs under the table's lock.
func (h *HeldRecord) Decide(limit, cost int64, terms quota.Terms, judge func(Balance) Verdict) (Balance, Verdict) {
	h.table.mu.Lock()
	defer h.table.mu.Unlock()

	before := h.balanceLocked(limit)
	h.last = judge(before)
	switch h.last {
	case Charged:
		h.addLocked(quota.Record{Terms: terms}, quota.Counts{Spent: cost}, time.Now())
	case TimedOut:
		h.timedOut += cost
	}
	return before, h.last
}

// ForgetTimedOut takes back a cost with the verdict TimedOut.
func (h *HeldRecord) ForgetTimedOut(cost int64) {
	h.table.mu.Lock()
	defer h.table.mu.Unlock()
	h.timedOut -= cost
}

func (h *HeldRecord) balanceLocked(limit int64) Balance {
	b := Balance{
		AtAnswer:   limit - h.answer.used - h.answer.held,
		Corrected:  h.booked - h.answer.booked - h.answer.held,
		Charged:    net(h.writer.counts) - net(h.earlier.counts) - h.booked + h.timedOut,
		Given:      h.record.Granted + h.record.Waived,
		AnsweredAt: h.answer.at,
		Last:       h.last,
	}
	b.Own = b.Charged - h.answer.own

	for _, sum := range h.table.sums.Of(h.account.Key) {
		b.Corrected += sum.Units
		if c := sum.Charges; c != nil && sum.Node != h.table.sums.node {
			has := h.record.Writers[c.Writer]
			b.Told += max(0, c.Counts.Spent-max(has.Spent, c.Earlier.Spent))
			b.Told -= max(0, c.Counts.Returned-max(has.Returned, c.Earlier.Returned))
		}
	}
	return b
}

func (h *HeldRecord) renewAnswerLocked() {
	others := -h.record.Remaining(0) - net(h.record.Writers[h.writer.name])
	h.answer = answer{
		at:     time.Now(),
		used:   others + net(h.handed.counts),
		held:   h.table.sums.Total(h.account.Key).Units,
		own:    net(h.handed.counts) - net(h.earlier.counts) - h.handed.booked,
		booked: h.handed.booked,
	}
}
