package regional

import (
	"context"
	"slices"
	"strings"

	"github.com/weirhq/weir/quota"
)

// requestMarker recognises a repeated check: it is a bucket per request id that admits once a minute.
type requestMarker struct{}

// planMarker places the marker in the slot of the first charge. If one script decides all charges,
// it also takes the marker. Otherwise the marker is only read at first and taken last, so that
// no repeat passes on the marker of a check that is then denied.
func (pl *planner) planMarker(k *check) *charge {
	note, charges := pl.receipts.of(k), k.enforced
	if len(charges) == 0 {
		charges = k.shadows
	}
	beside := charges[0]
	if note != "" && beside.Region != pl.self.Region { // only this region's store keeps a note
		if i := slices.IndexFunc(k.charges, func(c charge) bool { return c.entry.Quota != nil }); i >= 0 {
			beside = &k.charges[i]
		} else {
			note = "" // without a quota, a new receipt serves a repeat as well
		}
	}
	c := &charge{plan: plan{counter: requestMarker{}, entry: quota.RequestEntry(beside.Key, k.identity()), need: 1, onFailure: quota.Open}}
	c.entry.Note = note
	c.checkedAt = k.at
	c.deadline = k.deadline
	if !k.oneScript(beside) {
		c.entry.Cost = 0
	}
	c.Region = beside.Region
	if c.Region != pl.self.Region {
		c.route = viaFixedHome
	}
	return c
}

// identity is the request id and the check's limits, so that an id repeats only a check of the same limits.
// A quota counts by its meter: a retry may arrive in the next period, or after a change of plan.
func (k *check) identity() string {
	var few [4]string
	keys := few[:0]
	for i := range k.charges {
		switch c := &k.charges[i]; {
		case c.isOverflow:
		case c.entry.Quota != nil:
			keys = append(keys, meterKey(c))
		default:
			keys = append(keys, c.Key)
		}
	}
	slices.Sort(keys)
	return strings.Join(append(slices.Compact(keys), k.ID), "\n")
}

func (requestMarker) interpret(_ *Limiter, c *charge, r quota.Result) { c.note = r.Note }

func (requestMarker) undo(ctx context.Context, l *Limiter, c *charge) {
	_ = l.stores.Remove(ctx, c.Region, c.entry) // at worst one repeat passes
}

// onlyRead reports whether there is a marker that has yet to be taken.
func onlyRead(marker *charge) bool { return marker != nil && marker.entry.Cost == 0 }
