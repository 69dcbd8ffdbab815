package client

import (
	"slices"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/finish"
)

// Ticket returns the text with which the app can finish the request itself. It is empty unless the check
// took a slot or matched a policy with a unit, or may have done so.
func (r *Request) Ticket() string {
	hasUnit := func(d *weirv1.Decision) bool { return d.GetUnit() != "" }
	if r.Response != nil && !r.HasSlots() && !slices.ContainsFunc(r.Response.GetDecisions(), hasUnit) {
		return ""
	}

	m := r.message(&Correction{})
	if r.Response == nil {
		m.CheckedAtMs = r.undecidedAt.UnixMilli()
	}
	if r.uncharged { // it may arrive before the late charge, and must then have nothing to return
		m.Estimates = nil
	}
	if r.HasSlots() || (r.Response == nil && !r.uncharged) {
		m.Holder = r.Check.GetHolder()
	}

	ticket, _ := finish.Ticket(m) // it fails only for text that is not UTF-8, which no check can have
	return ticket
}

// HandOver leaves the request's slots to the holder of its ticket. They are then neither renewed nor freed.
func (r *Request) HandOver() {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.slots = handedOver
	if r.renewal != nil {
		r.renewal.Stop()
	}
}
