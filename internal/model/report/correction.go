package report

import (
	"time"

	"github.com/weirhq/weir/quota"
)

// Correction is a Settle or Refund of one quota, as planned. It has no attributes, so a node can save it,
// and later changes of the policies do not affect it. It does not change once it is held.
type Correction struct {
	quota.Correction
	// AppliedIn is the region that applies it.
	AppliedIn string
	// Rest corrects the overflow quota by the units that this one passes on. It is nil without such a quota.
	Rest *quota.Correction

	// Held is when the node took it over, because that region did not answer.
	Held time.Time
	// MayBeApplied says that the call timed out, so that only the marker keeps a repeat from applying it twice.
	MayBeApplied bool
	// Overflows says that admission counts the units in the overflow quota meanwhile.
	Overflows bool
}

// Next returns what is left to do after a result, or nil.
func (c *Correction) Next(result quota.Corrected) *Correction {
	if result.Overflow == 0 || c.Rest == nil {
		return nil
	}
	next := &Correction{Correction: *c.Rest, AppliedIn: c.AppliedIn, Held: c.Held}
	next.Units = result.Overflow
	return next
}

// CountedIn returns the key of the record in which admission counts a held correction.
func (c *Correction) CountedIn() string {
	if c.Overflows {
		return c.Rest.Account.Key
	}
	return c.Account.Key
}
