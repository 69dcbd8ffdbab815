// Package finishes is the queue through which a client ends its requests: it frees their slots,
// and settles or refunds them.
//
// The queue has two lanes. One takes the checks that only free slots, so that they never wait for
// a correction, which may need other regions. Each lane sends a few batches at a time. It keeps
// what has failed apart, and tries one batch of that each second until a node takes something.
// Late charges wait behind the lane of corrections, in a compact form (late.go).
//
// No goroutine runs while the queue is empty or waits, so a Limiter needs no Close.
package finishes

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/memory"
	"github.com/weirhq/weir/internal/base/throttle"
	"github.com/weirhq/weir/internal/model/finish"
	"github.com/weirhq/weir/internal/rpc/client/nodes"
)

const (
	// The queue takes an eighth of the memory limit, up to maxBytes.
	maxBytes   = 64 << 20
	maxBytesAt = 8 * maxBytes
	// retryFor is half of the time for which a node recognises a repeat.
	retryFor = 5 * time.Minute
)

// ErrQueued is part of an error that is not final.
var ErrQueued = errors.New("it is sent again for up to 5 minutes")

var errFull = errors.New("too many ended requests are waiting for a node")

// Item is the end of one request.
type Item struct {
	Check *weirv1.FinishedCheck
	// Gather lets a correction wait for gatherFor, so that others share its batch.
	Gather bool

	// Freed is closed when the slots are free, or a node has failed to free them. It may be nil.
	Freed chan<- struct{}
	// Corrected receives the outcome of the correction. It may be nil, and otherwise needs a buffer.
	// After ErrQueued, the queue goes on trying.
	Corrected chan<- error
	// Sequel may be nil.
	Sequel *Sequel
}

// Sequel lets a message wait until a node has taken an item's correction. The queue's lock guards it.
type Sequel struct {
	due  bool
	next *entry
}

// entry is an Item in a lane.
type entry struct {
	Item
	// ctx carries the request's values while somebody waits for the entry, and is nil otherwise.
	ctx     context.Context //nolint:containedctx // the call is made by another goroutine
	bytes   int
	expires time.Time
	// failure is the error of the last attempt.
	failure error
}

// Queue is safe for concurrent use.
type Queue struct {
	sender *sender
	log    throttle.Log
	lost   atomic.Int64
	// behind says that bytes is above half of maxBytes.
	behind atomic.Bool

	mu                    sync.Mutex
	releases, corrections lane
	late                  lateCharges
	// bytes is the size of the lanes. With that of late, it stays below maxBytes.
	bytes, maxBytes int
	// emptied is closed when the queue becomes empty. It is nil unless Flush waits for that.
	emptied chan struct{}
}

// New returns a queue in front of a node. Its finisher may be nil. Corrections give way while checksWait says so, unless the queue is behind.
func New(node finish.Node, finisher Finisher, checksWait func() bool) *Queue {
	q := &Queue{sender: &sender{node: node, finisher: finisher}, maxBytes: memory.Fit(maxBytes, maxBytesAt)}
	q.releases = lane{queue: q, givesWay: func() bool { return false }}
	q.corrections = lane{queue: q, givesWay: func() bool { return !q.Behind() && checksWait() }}
	return q
}

// Lost counts the releases and corrections that the queue has given up.
func (q *Queue) Lost() int64 { return q.lost.Load() }

// Behind reports whether the queue is half full. New checks must then give way, or it would overflow while the nodes are up.
func (q *Queue) Behind() bool { return q.behind.Load() }

// Add queues an item, and does not block. The queue owns the item's message from then on.
func (q *Queue) Add(ctx context.Context, item Item) {
	e := newEntry(ctx, item)

	q.mu.Lock()
	defer q.mu.Unlock()

	if e.Check.GetUndecided() {
		q.addLateLocked(ctx, e.Check)
		return
	}

	if !q.corrections.sendsAtOnce() || q.bytes+q.late.bytes+sizeOf(e.Check) > q.maxBytes/2 { // the slots must not share a correction's wait, or its loss
		if release := e.takeRelease(); release != nil {
			q.addLocked(ctx, release)
		}
	}
	q.addLocked(ctx, e)
}

// AddAfter queues an item once the item that has s is applied, since the checks of a batch have no order.
// If that one is given up, so is this.
func (q *Queue) AddAfter(ctx context.Context, s *Sequel, item Item) {
	q.mu.Lock()
	defer q.mu.Unlock()

	s.next = newEntry(ctx, item)
	q.continueLocked(ctx, s)
}

func (q *Queue) continueLocked(ctx context.Context, s *Sequel) {
	if s.due && s.next != nil {
		q.addLocked(ctx, s.next)
		s.next = nil
	}
}

func newEntry(ctx context.Context, item Item) *entry {
	e := &entry{Item: item, expires: time.Now().Round(0).Add(retryFor)} // the monotonic clock stands still while a host is suspended
	if item.Freed != nil || item.Corrected != nil {
		e.ctx = ctx
	}
	return e
}

func (q *Queue) addLocked(ctx context.Context, e *entry) {
	l := q.laneOf(e)
	q.holdLocked(e)

	if size := q.bytes + q.late.bytes; size > q.maxBytes || (l == &q.corrections && size > q.correctionBytes()) {
		q.giveUpLocked(ctx, e, errFull)
		return
	}
	l.add(e) //nolint:contextcheck // a batch belongs to no single request
}

// correctionBytes leaves a quarter of the queue to the releases.
func (q *Queue) correctionBytes() int { return q.maxBytes / 4 * 3 }

func (q *Queue) laneOf(e *entry) *lane {
	if e.corrects() {
		return &q.corrections
	}
	return &q.releases
}

// recordLocked takes the result of an attempt, and reports whether the node has dealt with any part of the entry.
func (q *Queue) recordLocked(ctx context.Context, e *entry, r finish.Result) (progress bool) {
	if len(r.Warnings) > 0 && len(e.Check.GetCosts()) > 0 {
		q.log.Warn(ctx, "a part of a reported cost was not charged", "cause", r.Warnings[0])
	}
	q.countIgnored(r)

	if release := e.takeRelease(); release != nil {
		q.holdLocked(release)
		progress = r.Release == nil
		if progress {
			q.removeLocked(release, nil)
		} else {
			q.releases.keep(release, r.Release) // also after a final error, which the correction may have caused
		}
	}

	err := r.Correction
	if !e.corrects() {
		err = r.Release
	}
	return q.concludeLocked(ctx, e, err) || progress
}

// concludeLocked removes an entry, or keeps it for a retry. It reports whether the node has dealt with it.
func (q *Queue) concludeLocked(ctx context.Context, e *entry, err error) (dealtWith bool) {
	switch {
	case err == nil:
		if e.Sequel != nil {
			e.Sequel.due = true
			q.continueLocked(ctx, e.Sequel)
		}
		q.removeLocked(e, nil)
	case nodes.Invalid(err):
		q.giveUpLocked(ctx, e, err)
	default:
		if forgotten := time.Now().Round(0).Add(retryFor); !nodes.Uncharged(err) && forgotten.Before(e.expires) {
			e.expires = forgotten // a node may have applied this late charge
		}
		q.laneOf(e).keep(e, fmt.Errorf("%w; %w", err, ErrQueued))
		return false
	}
	return true
}

func (q *Queue) giveUpLocked(ctx context.Context, e *entry, cause error) {
	q.loseLocked(ctx, e, cause)
	q.removeLocked(e, cause)
}

func (q *Queue) loseLocked(ctx context.Context, e *entry, cause error) {
	q.lost.Add(1)
	q.countLost(e.Check, cause)

	switch {
	case e.Check.GetUndecided():
		q.log.Warn(ctx, "a request that was served without a decision stays unbilled", "error", cause)
	case e.corrects():
		q.log.Warn(ctx, "a refund or reported cost is lost, so the estimate stays charged", "error", cause)
	default:
		q.log.Warn(ctx, "a release is lost, so any slot of its request stays taken until its lease ends", "error", cause)
	}
}

func (q *Queue) holdLocked(e *entry) {
	e.bytes = sizeOf(e.Check)
	q.bytes += e.bytes
	q.behind.Store(q.bytes > q.maxBytes/2)
}

func (q *Queue) removeLocked(e *entry, outcome error) {
	e.report(outcome)
	q.bytes -= e.bytes
	q.behind.Store(q.bytes > q.maxBytes/2)

	if e.Check.GetUndecided() {
		q.late.inLane--
		q.refillSoonLocked()
	}
	if q.emptyLocked() && q.emptied != nil {
		close(q.emptied)
		q.emptied = nil
	}
}

func (q *Queue) emptyLocked() bool { return q.bytes == 0 && q.late.empty() }

// Flush waits until the queue is empty. If ctx ends first, it fails, and the queue goes on trying.
func (q *Queue) Flush(ctx context.Context) error {
	q.mu.Lock()
	if q.emptyLocked() {
		q.mu.Unlock()
		return nil
	}
	if q.emptied == nil {
		q.emptied = make(chan struct{})
	}
	emptied := q.emptied
	q.mu.Unlock()

	select {
	case <-emptied:
		return nil
	case <-ctx.Done():
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	corrections := q.corrections.entries + len(q.late.sealed)*maxBatchEntries + q.late.openChecks
	return &UnsentError{Releases: q.releases.entries, Corrections: corrections, cause: ctx.Err()}
}

// UnsentError is the error of Flush.
type UnsentError struct {
	Releases, Corrections int
	cause                 error
}

func (e *UnsentError) Error() string {
	return fmt.Sprintf("no node has taken %d releases, and %d refunds and costs: %v", e.Releases, e.Corrections, e.cause)
}

func (e *UnsentError) Unwrap() error { return e.cause }

// corrects reports whether an entry does more than free slots, for which it needs no id.
func (e *entry) corrects() bool { return e.Check.GetRequestId() != "" }

// takeRelease moves the slots of an entry that also has a correction into a new entry. Otherwise it returns nil.
func (e *entry) takeRelease() *entry {
	if e.Check.GetHolder() == "" || !e.corrects() {
		return nil
	}

	slots := &weirv1.FinishedCheck{Attributes: e.Check.GetAttributes(), Holder: e.Check.GetHolder()}
	release := &entry{Item: Item{Check: slots, Freed: e.Freed}, ctx: e.ctx, expires: e.expires}
	e.Check.Holder = ""
	e.Freed = nil
	return release
}

// report ends the waits for an entry. Later calls do nothing.
func (e *entry) report(outcome error) {
	if e.Freed != nil {
		close(e.Freed)
	}
	if e.Corrected != nil {
		e.Corrected <- outcome
	}

	e.Item = Item{Check: e.Check, Sequel: e.Sequel}
	e.ctx = nil
}

// sizeOf estimates the memory of a queued check.
func sizeOf(c *weirv1.FinishedCheck) int {
	const (
		messageBytes = 320
		mapBytes     = 256
		fieldBytes   = 40
	)

	size := messageBytes + 2*mapBytes + len(c.GetHolder()) + len(c.GetReceipt())
	for name, value := range c.GetAttributes() {
		size += fieldBytes + len(name) + len(value)
	}
	for unit := range c.GetCosts() {
		size += fieldBytes + len(unit)
	}
	return size
}
