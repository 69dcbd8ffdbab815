// Package layer tells which of a key's overrides is in force: the temporary one, the standing one below it, or neither.
package layer

import (
	"strings"

	"github.com/weirhq/weir/quota"
)

// The values of Status.State.
const (
	InForce = "in force"
	// Waiting is a standing override below a temporary one that is in force.
	Waiting = "waiting"
	Unused  = "not in force"
)

// Status is the state of one override.
type Status struct {
	State string
	// Reason is empty for an override in force.
	Reason string
}

// Statuses returns the status of an override, and then of the standing one below it, if any. p is nil for a deleted policy.
func Statuses(p *quota.Policy, o *quota.Override) (list []Status) {
	usable := Status{State: InForce}
	for ; o != nil; o = o.Standing {
		if reason := whyUnused(p, *o); reason != "" {
			list = append(list, Status{Unused, reason})
			continue
		}

		list = append(list, usable)
		usable = Status{Waiting, "it applies when the temporary override ends"}
	}
	return list
}

// whyUnused asks an index, so that the answer is that of the nodes.
func whyUnused(p *quota.Policy, o quota.Override) string {
	switch {
	case p == nil:
		return "its policy is deleted"
	case len(p.Key) != len(o.Key):
		return "its policy now has another key"
	}

	o.Standing = nil
	if skipped := quota.NewIndex(quota.Set{Policies: []quota.Policy{*p}}, []quota.Override{o}).Skipped(); len(skipped) > 0 {
		return strings.TrimPrefix(skipped[0].Reason, "override: ")
	}
	return ""
}
