package client

import (
	"fmt"
	"slices"
	"sync"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/rpc/client/nodes"
)

// LateStatusWait is how long a router may take to answer after the request's context has ended.
// A hang-up, or the return of a timeout middleware, ends the context before the response.
const LateStatusWait = time.Second

// AwaitsStatus says that the request's refund depends on a status that its router has yet to send. Call the result after that refund.
func (r *Request) AwaitsStatus() (done func()) { return r.client.lateRefunds.add(r.Check, r.Response) }

// lateRefunds tracks the requests that took the last of a limit, and still wait for their status.
// Their refund decides whether the next request of the same kind is denied.
type lateRefunds struct {
	mu sync.Mutex
	// pending has a channel for each kindOf, which is closed when the refund has ended.
	pending map[string]chan struct{}
}

// kindOf is the same for checks with the same attributes.
func kindOf(check *weirv1.CheckRequest) string { return fmt.Sprintf("%q", check.GetAttributes()) }

// tookTheLast reports whether a check has left nothing of a limit that a refund can restore.
func tookTheLast(res *weirv1.CheckResponse) bool {
	return slices.ContainsFunc(res.GetDecisions(), func(d *weirv1.Decision) bool {
		return d.GetRemaining() == 0 && !d.GetUnlimited() && !d.GetShadow() && !countsSlots(d)
	})
}

// add tracks a request until the result is called.
func (r *lateRefunds) add(check *weirv1.CheckRequest, res *weirv1.CheckResponse) (done func()) {
	if !tookTheLast(res) {
		return func() {}
	}
	kind := kindOf(check)
	ended := make(chan struct{})

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pending == nil {
		r.pending = map[string]chan struct{}{}
	}
	r.pending[kind] = ended

	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()

		close(ended)
		if r.pending[kind] == ended {
			delete(r.pending, kind)
		}
	}
}

// mark returns the end of the refund on which a check may depend, or nil.
func (r *lateRefunds) mark(check *weirv1.CheckRequest) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()

	if len(r.pending) == 0 {
		return nil
	}
	return r.pending[kindOf(check)]
}

// awaitRefund reports whether there was a refund to wait for, and it has ended.
func awaitRefund(ended <-chan struct{}) bool {
	if ended == nil {
		return false
	}

	select {
	case <-ended:
		return true
	case <-time.After(LateStatusWait + nodes.CheckTime):
		return false
	}
}
