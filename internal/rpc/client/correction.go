package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/nodeapi"
	"github.com/weirhq/weir/internal/rpc/client/finishes"
	"github.com/weirhq/weir/internal/rpc/client/nodes"
)

// correctionWait is how long Correct waits. It allows for a second attempt, on another node.
const correctionWait = 2 * nodes.CorrectionTimeout

// nearLimit is the number of further such requests that a limit must have room for, or a correction is sent at once.
const nearLimit = 100

// Correction is a refund, or else a true cost. Costs that it leaves out stay as they were charged.
type Correction struct {
	Refund weirv1.RefundScope
	Plain  *int64
	Units  map[string]int64
}

// Corrected reports whether a correction of the request has succeeded, or is queued.
func (r *Request) Corrected() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.correction != nil
}

// Correct sends a correction, and waits for its outcome. The request keeps its slots.
func (r *Request) Correct(ctx context.Context, c Correction) error {
	return r.correct(ctx, c, func(*finishes.Item) {})
}

// CorrectAndEnd is Correct for a request whose handler has returned. The same message frees its slots.
func (r *Request) CorrectAndEnd(ctx context.Context, c Correction) error {
	return r.correct(ctx, c, r.takeSlotsLocked)
}

// correct calls complete with the request's lock, before it queues the item.
func (r *Request) correct(ctx context.Context, c Correction, complete func(*finishes.Item)) error {
	if _, ok := r.client.node.(nodeapi.Corrector); !ok {
		return fmt.Errorf("the node (%T) has no Settle and Refund methods", r.client.node)
	}

	item, err := r.beginCorrection(c, complete)
	if item.Check == nil {
		return err
	}
	err = r.sendAndWait(ctx, item)

	r.mu.Lock()
	defer r.mu.Unlock()
	r.repeatable = errors.Is(err, finishes.ErrQueued)
	if err != nil && !r.repeatable {
		r.correction = nil
	}
	return err
}

// beginCorrection refuses another correction than the one that is queued. They would share an id, and either could arrive first.
func (r *Request) beginCorrection(c Correction, complete func(*finishes.Item)) (finishes.Item, error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	switch {
	case r.correction == nil:
	case !r.repeatable:
		return finishes.Item{}, errors.New("the request is already settled or refunded")
	case !r.correction.equal(c):
		return finishes.Item{}, errors.New("another settlement or refund of the request has failed, and is being sent again; only that one can be repeated")
	}
	r.correction = &Correction{Refund: c.Refund, Plain: cloneCost(c.Plain), Units: maps.Clone(c.Units)}
	r.repeatable = false

	if r.afterCorrection == nil {
		r.afterCorrection = &finishes.Sequel{}
	}

	item := r.itemLocked(&c)
	item.Sequel = r.afterCorrection
	if item.Check != nil {
		complete(&item)
	}
	return item, nil
}

func (c *Correction) equal(other Correction) bool {
	samePlain := c.Plain == other.Plain || (c.Plain != nil && other.Plain != nil && *c.Plain == *other.Plain)
	return c.Refund == other.Refund && samePlain && maps.Equal(c.Units, other.Units)
}

func (r *Request) sendAndWait(ctx context.Context, item finishes.Item) error {
	corrected := make(chan error, 1)
	expired := time.After(correctionWait)
	item.Corrected = corrected
	item.Gather = false
	r.client.finishes.Add(ctx, item)

	if item.Freed != nil {
		r.awaitRelease(releaseWait)
	}
	select {
	case err := <-corrected:
		return err
	case <-expired:
		return fmt.Errorf("%w; %w", context.DeadlineExceeded, finishes.ErrQueued)
	}
}

// itemLocked returns the item for a correction. It has no Check if c could change nothing.
func (r *Request) itemLocked(c *Correction) finishes.Item {
	if !r.changes(c) {
		return finishes.Item{}
	}

	m := r.message(c)
	if r.Response == nil {
		lowerEstimates(m)
	}
	return finishes.Item{Check: m, Gather: !r.decides(c)}
}

func (r *Request) message(c *Correction) *weirv1.FinishedCheck {
	return &weirv1.FinishedCheck{
		Attributes: r.Check.GetAttributes(), RequestId: r.Check.GetHolder(),
		Receipt: r.Response.GetReceipt(), CheckedAtMs: r.Response.GetCheckedAtMs(),
		Estimate: cloneCost(r.Check.Cost), Estimates: maps.Clone(r.Check.GetCosts()),
		Cost: cloneCost(c.Plain), Costs: maps.Clone(c.Units), Refund: c.Refund,
	}
}

func (r *Request) changes(c *Correction) bool {
	switch c.Refund {
	case weirv1.RefundScope_REFUND_SCOPE_ALL:
		return r.Response != nil
	case weirv1.RefundScope_REFUND_SCOPE_QUOTAS:
		return r.Response.GetReceipt() != "" // otherwise no quota was charged, or no node answered
	default:
		return c.Plain != nil || len(c.Units) > 0
	}
}

// lowerEstimates keeps a check without an answer from getting back what it may never have been charged.
func lowerEstimates(m *weirv1.FinishedCheck) {
	if m.Cost != nil {
		m.Estimate = new(min(*cmp.Or(m.Estimate, new(int64(1))), m.GetCost()))
	}
	for name, estimate := range m.GetEstimates() {
		for unit, cost := range m.GetCosts() {
			if strings.EqualFold(name, unit) && cost < estimate {
				m.Estimates[name] = cost
			}
		}
	}
}

func (r *Request) decides(c *Correction) bool {
	return slices.ContainsFunc(r.Response.GetDecisions(), c.mayDecide)
}

// mayDecide reports whether the correction changes a limit that is so near its end that the caller's next requests depend on it.
func (c *Correction) mayDecide(d *weirv1.Decision) bool {
	cost, changed := c.Units[d.GetUnit()]
	switch {
	case c.Refund != weirv1.RefundScope_REFUND_SCOPE_UNSPECIFIED:
		changed = d.GetPeriod() != ""
	case d.GetUnit() == "" && c.Plain != nil:
		cost = *c.Plain
		changed = !countsSlots(d)
	}
	return changed && !d.GetUnlimited() && d.GetRemaining()/nearLimit < max(1, cost)
}

func cloneCost(cost *int64) *int64 {
	if cost == nil {
		return nil
	}
	return new(*cost)
}
