package quotas

import (
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// answer is the result of one check.
type answer struct {
	chaos.Answer
	node string
	// admitted is the customer's total after it.
	admitted int64
}

// record keeps the result of a check, and counts it if it was admitted.
func (u *customer) record(n lab.Node, sent time.Time, response *weirv1.CheckResponse, err error) {
	a := chaos.Answer{Sent: sent, Done: time.Now(), Allowed: response.GetAllowed(), Err: err}
	for _, d := range response.GetDecisions() {
		a.Source = d.GetSource()
	}

	u.mu.Lock()
	defer u.mu.Unlock()
	if a.Allowed {
		u.admitted.Add(1)
	}
	u.answers = append(u.answers, answer{Answer: a, node: n.Name, admitted: u.admitted.Load()})
}

func (u *customer) trace(offends func(answer) bool) lab.Trace {
	u.mu.Lock()
	defer u.mu.Unlock()

	trace := lab.Trace{Customer: u.plan}
	for _, a := range u.answers {
		trace.Answers = append(trace.Answers, lab.TracedAnswer{Answer: a.Answer, To: a.node, Offends: offends(a)})
	}
	return trace
}

// traceLimit marks admissions beyond the allowed overspend, and the denials of a customer who has
// not received the whole limit.
func (u *customer) traceLimit() lab.Trace {
	short := u.admitted.Load() < u.limit
	return u.trace(func(a answer) bool {
		if a.Allowed {
			return a.admitted > u.limit+u.maxOverspend
		}
		return short
	})
}

// explainFailure shows the customers' answers, if the scenario has ended early.
func (c *cluster) explainFailure() {
	if c.Ctx.Err() == nil {
		return
	}
	for _, u := range c.customers {
		c.Explain(u.title, u.traceLimit())
	}
}
