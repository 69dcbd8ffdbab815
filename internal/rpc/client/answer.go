package client

import (
	"cmp"
	"maps"
	"net/http"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/rpc/client/finishes"
	"github.com/weirhq/weir/quota"
)

// A request's id is its holder. These suffixes make the ids of further messages, which a node must not take for repeats.
const (
	afterSettlement = ".status"
	lateCharge      = ".late"
)

// maxStatus is the highest that a node accepts. HTTP has a client treat a higher one as a server error.
const maxStatus = 599

// Answer is how a request was answered. The node decides from it what the quotas bill.
type Answer struct {
	// Status is 0 for a caller who pays whatever the answer was, as after a hang-up.
	Status int
	// Replayed and BillErrors are as in weirv1.FinishedCheck.
	Replayed, BillErrors bool
	// Cost is what the app reported with its answer.
	Cost Correction
}

// mayRefund reports whether any quota could leave the answer out of its bill.
func (a *Answer) mayRefund() bool { return a.Replayed || a.Status >= http.StatusMultipleChoices }

// billedByDefault reports whether a quota without the field bill would bill the answer.
func (a *Answer) billedByDefault() bool {
	return !a.Replayed && (a.BillErrors || quota.Bill(nil).Includes(a.Status))
}

func (a *Answer) addTo(m *weirv1.FinishedCheck) {
	m.Status = int32(min(a.Status, maxStatus))
	m.Replayed = a.Replayed
	m.BillErrors = a.BillErrors
}

// ChargedQuota reports whether the request's check has charged a quota.
func (r *Request) ChargedQuota() bool { return r.Response.GetCheckedAtMs() != 0 }

// Answered has the next call of End report the request's answer, if that can change a bill or a limit.
func (r *Request) Answered(a Answer) {
	r.mu.Lock()
	defer r.mu.Unlock()

	refundable := r.ChargedQuota() && a.mayRefund()
	corrected := r.correction != nil && r.changes(r.correction)
	switch {
	case r.Response == nil:
		r.atEnd = r.undecidedItemLocked(&a)
	case !corrected && (refundable || r.changes(&a.Cost)):
		r.atEnd = r.answerItemLocked(&a, r.message(&a.Cost))
	case corrected && refundable && r.correction.Refund == weirv1.RefundScope_REFUND_SCOPE_UNSPECIFIED:
		r.client.finishes.AddAfter(r.ctx, r.afterCorrection, r.answerItemLocked(&a, r.settledMessageLocked()))
	}
}

func (r *Request) answerItemLocked(a *Answer, m *weirv1.FinishedCheck) finishes.Item {
	a.addTo(m)

	urgent := r.decides(&a.Cost) || (a.mayRefund() && r.decides(&Correction{Refund: weirv1.RefundScope_REFUND_SCOPE_QUOTAS}))
	return finishes.Item{Check: m, Gather: !urgent}
}

// settledMessageLocked describes a request as its handler's settlement has left it.
func (r *Request) settledMessageLocked() *weirv1.FinishedCheck {
	m := r.message(r.correction)
	m.RequestId += afterSettlement
	m.Estimate = cloneCost(cmp.Or(m.Cost, m.Estimate))

	m.Estimates = map[string]int64{}
	maps.Copy(m.Estimates, r.Check.GetCosts())
	maps.Copy(m.Estimates, m.GetCosts())
	return m
}

// undecidedItemLocked keeps the whole cost of a request for later, if no node can have charged its check.
// Otherwise it charges only what exceeds the estimate.
func (r *Request) undecidedItemLocked(a *Answer) finishes.Item {
	if r.uncharged && r.client.finishes.ServesProxy() {
		m := r.message(&a.Cost)
		m.RequestId += lateCharge // a ticket may correct this charge
		m.CheckedAtMs = r.undecidedAt.UnixMilli()
		m.Undecided = true
		if r.slots == handedOver {
			m.Estimates = nil // the ticket brings the whole cost of each unit
		}
		a.addTo(m)
		return finishes.Item{Check: m, Gather: true}
	}

	if !a.billedByDefault() {
		return finishes.Item{}
	}
	r.client.finishes.CountUnbilled(finishes.Unanswered)
	return r.itemLocked(&a.Cost)
}

// holdNextCheck lets the caller's next request wait for the item's refund, if this request took the last of a limit.
func (r *Request) holdNextCheck(item *finishes.Item) {
	if item.Check.GetStatus() < http.StatusMultipleChoices || !tookTheLast(r.Response) {
		return
	}

	done := r.AwaitsStatus()
	corrected := make(chan error, 1)
	item.Corrected = corrected
	go background.Run(func() {
		defer done()
		<-corrected
	})
}
