package finishes

import (
	"errors"
	"slices"
	"strings"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/finish"
)

// Cause says why a served request, or its reported cost, stays unbilled. It is the label of a metric.
type Cause string

// The causes.
const (
	// Unanswered is a check that was sent and got no answer. It may have been charged, so it is not charged again.
	Unanswered  Cause = "unanswered"
	QueueFull   Cause = "queue_full"
	Expired     Cause = "expired"
	Invalid     Cause = "invalid"
	UnknownUnit Cause = "unknown_unit"
	FinalPeriod Cause = "final_period"
	// OldNode is a late charge that met a node without Finish.
	OldNode Cause = "old_node"
	// CutOff is a response that ended before the trailer with its cost.
	CutOff Cause = "cut_off"
)

// Causes lists every Cause.
var Causes = []Cause{Unanswered, QueueFull, Expired, Invalid, UnknownUnit, FinalPeriod, OldNode, CutOff}

// ServeProxy makes this the queue of weir proxy, and must precede its use. unbilled must not block.
func (q *Queue) ServeProxy(unbilled func(Cause)) { q.sender.unbilled = unbilled }

// ServesProxy reports whether ServeProxy was called.
func (q *Queue) ServesProxy() bool { return q.sender.unbilled != nil }

// CountUnbilled passes a cause to the function of ServeProxy, if there is one.
func (q *Queue) CountUnbilled(cause Cause) { q.sender.countUnbilled(cause) }

func (s *sender) countUnbilled(cause Cause) {
	if s.unbilled != nil {
		s.unbilled(cause)
	}
}

// countLost counts a check that was given up, if it would have added to a bill.
func (q *Queue) countLost(c *weirv1.FinishedCheck, err error) {
	switch {
	case !c.GetUndecided() && !hasCost(c):
	case errors.Is(err, errFull):
		q.CountUnbilled(QueueFull)
	case errors.Is(err, errExpired):
		q.CountUnbilled(Expired)
	default:
		q.CountUnbilled(Invalid)
	}
}

// countIgnored counts a check of which the node has left a part out.
func (q *Queue) countIgnored(r finish.Result) {
	unknownUnit := func(warning string) bool { return strings.Contains(warning, "no policy has this unit") }

	switch {
	case slices.ContainsFunc(r.Warnings, unknownUnit):
		q.CountUnbilled(UnknownUnit)
	case slices.ContainsFunc(r.Corrections, (*weirv1.Correction).GetSkipped):
		q.CountUnbilled(FinalPeriod)
	}
}

func hasCost(c *weirv1.FinishedCheck) bool { return c.Cost != nil || len(c.GetCosts()) > 0 }
