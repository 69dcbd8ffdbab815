package client

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/nodeapi"
	"github.com/weirhq/weir/internal/rpc/client/finishes"
	"github.com/weirhq/weir/quota"
)

// releaseWait is how long the end of a response waits for the release of its slots.
const releaseWait = 50 * time.Millisecond

// renewalsPerLease lets one renewal fail without losing the slot.
const renewalsPerLease = 3

// slotState says what a request knows of its concurrency slots.
type slotState int

const (
	noSlots slotState = iota // it took none, or their release is queued
	held
	maybeHeld  // its check was sent, and got no answer
	handedOver // the app frees them
)

// Request is a checked request until its end. Its methods may run concurrently.
type Request struct {
	Check *weirv1.CheckRequest
	// Response is nil if no node has decided.
	Response *weirv1.CheckResponse

	client *Client
	ctx    context.Context //nolint:containedctx // End sends it with the release
	// freed is closed when the release has ended. It is nil unless the request was given slots.
	freed chan struct{}
	// undecidedAt is the time of a check without a decision, and uncharged says that no node can have charged it.
	undecidedAt time.Time
	uncharged   bool

	mu      sync.Mutex
	slots   slotState
	renewal *time.Timer
	// atEnd is what the next End sends. It may have no Check.
	atEnd finishes.Item
	// correction is that of Correct, unless the queue has given it up.
	correction *Correction
	// repeatable says that its caller got an error, while the queue goes on trying.
	repeatable bool
	// afterCorrection is set with correction.
	afterCorrection *finishes.Sequel
}

// Track returns the request of a check, and renews any slots until its end. res is nil without a decision.
func (c *Client) Track(ctx context.Context, check *weirv1.CheckRequest, res *weirv1.CheckResponse) *Request {
	r := &Request{Check: check, Response: res, client: c, ctx: ctx}
	if !res.GetAllowed() || res.GetHolder() == "" {
		return r
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.slots = held
	r.freed = make(chan struct{})
	if node, ok := c.node.(nodeapi.Renewer); ok {
		r.renewal = time.AfterFunc(r.renewalInterval(), func() { background.Run(func() { r.renew(ctx, node) }) })
	}
	return r
}

type requestKey struct{}

// Attach returns a context in which RequestIn finds r.
func (r *Request) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, requestKey{}, r)
}

// RequestIn returns the request that was attached to ctx, or nil.
func RequestIn(ctx context.Context) *Request {
	r, _ := ctx.Value(requestKey{}).(*Request)
	return r
}

// HasSlots reports whether the check was given concurrency slots.
func (r *Request) HasSlots() bool { return r.freed != nil }

// MustFinish reports whether the request's end can change a bill or a limit:
// its check charged a quota, took a slot, matched a policy with a unit, or was undecided.
func (r *Request) MustFinish() bool {
	counted := func(d *weirv1.Decision) bool { return d.GetPeriod() != "" || d.GetUnit() != "" }
	return r.Response == nil || r.HasSlots() || slices.ContainsFunc(r.Response.GetDecisions(), counted)
}

// End frees the request's slots, and sends any answer with them. It is safe to repeat.
// It waits briefly for the slots, so that the caller's next request finds them free.
func (r *Request) End() { r.EndWithin(releaseWait) }

// EndWithin is End with another wait.
func (r *Request) EndWithin(wait time.Duration) {
	r.mu.Lock()
	item := r.atEnd
	r.atEnd = finishes.Item{}
	r.takeSlotsLocked(&item)
	r.mu.Unlock()

	if item.Check == nil {
		return
	}
	r.holdNextCheck(&item)
	r.client.finishes.Add(r.ctx, item)

	if item.Freed != nil {
		r.awaitRelease(wait)
	}
}

// takeSlotsLocked adds the release of the request's slots to an item, once.
func (r *Request) takeSlotsLocked(item *finishes.Item) {
	if r.slots == noSlots || r.slots == handedOver {
		return
	}

	if item.Check == nil {
		item.Check = &weirv1.FinishedCheck{Attributes: r.Check.GetAttributes()}
	}
	item.Check.Holder = r.Check.GetHolder()
	item.Gather = false
	if r.slots == held { // otherwise, the response must not wait for a hung node a second time
		item.Freed = r.freed
	}

	r.slots = noSlots
	if r.renewal != nil {
		r.renewal.Stop()
	}
}

func (r *Request) awaitRelease(wait time.Duration) {
	select {
	case <-r.freed:
	case <-time.After(wait):
		r.client.lateSlots.addRelease(r.freed)
	}
}

func (r *Request) renewalInterval() time.Duration {
	lease := time.Duration(r.Response.GetLeaseMs()) * time.Millisecond
	return cmp.Or(lease, quota.DefaultLease) / renewalsPerLease // a program's own Node may report no lease
}

// renew extends the slots, and plans the next renewal.
func (r *Request) renew(ctx context.Context, node nodeapi.Renewer) {
	c := r.client
	c.renewals <- struct{}{}
	defer func() { <-c.renewals }()
	if !r.holds() {
		return
	}

	next := time.Now().Add(r.renewalInterval())
	defer r.afterRenewal(ctx, next)
	ctx, cancel := context.WithTimeout(ctx, min(c.timeout, r.renewalInterval()))
	defer cancel()

	res, err := node.Renew(ctx, &weirv1.RenewRequest{Attributes: r.Check.GetAttributes(), Holder: r.Check.GetHolder()})
	if !res.GetHeld() {
		c.log.Warn(ctx, "a concurrency slot was not renewed; the request continues", "route", r.Check.GetAttributes()["route"], "error", err)
	}
}

func (r *Request) holds() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.slots == held
}

func (r *Request) afterRenewal(ctx context.Context, next time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()

	switch r.slots {
	case held:
		r.renewal.Reset(time.Until(next))
	case noSlots: // the request has ended meanwhile. If its release came first, the renewal has taken the slots again
		release := &weirv1.FinishedCheck{Attributes: r.Check.GetAttributes(), Holder: r.Check.GetHolder()}
		r.client.finishes.Add(ctx, finishes.Item{Check: release})
	case maybeHeld, handedOver:
	}
}
