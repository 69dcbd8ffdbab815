package reach

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

// ZeroLimit is an enforced policy with a limit of 0 that neither has an overflow nor is one.
// It denies the requests that it matches outright.
type ZeroLimit struct{ *quota.Policy }

// Problem says whom the policy denies.
func (z ZeroLimit) Problem() string {
	whom := everybodyWith(selectors(z.Policy))
	if z.Algorithm == quota.Quota {
		return fmt.Sprintf("%s: has a limit of 0 and is no quota's overflow, so it denies %s, unless they have a top-up or an override", z.ID, whom)
	}
	return fmt.Sprintf("%s: has a limit of 0, so it denies %s, unless they have an override", z.ID, whom)
}

// Remedy names the ways out.
func (z ZeroLimit) Remedy() string {
	if z.holdsCredits() {
		return "name it in the overflow of a plan, which may have a limit of 0 itself, or delete it"
	}
	return "if that is a mistake, raise its limit or narrow its match"
}

func (z ZeroLimit) warning() string { return z.Problem() + "; " + z.Remedy() }

func (z ZeroLimit) holdsCredits() bool { return z.Period == quota.PeriodLifetime }

func (z ZeroLimit) selects() bool {
	return len(z.Conditions())+len(z.Except) > 0 || z.Unit != "" || z.OnMissingKey == quota.MissingSkip
}

// linted reports whether quota.Lint warns of the policy already.
func (z ZeroLimit) linted() bool { return z.Algorithm != quota.Quota && !z.selects() }

// zeroLimits leaves out those for strangers, which deny no customer.
func zeroLimits(policies []quota.Policy) (found []ZeroLimit) {
	overflows := overflowIDs(policies)
	for i := range policies {
		p := &policies[i]
		size := cmp.Or(p.Capacity, p.Limit)
		switch {
		case size == nil, *size > 0, p.Shadow, p.Soft, p.Unreadable != nil:
		case p.Overflow != "", overflows[p.ID]:
		case slices.Equal(p.Conditions()[directory.KnownAttribute], quota.Patterns{""}):
		default:
			found = append(found, ZeroLimit{p})
		}
	}
	return found
}

// Unintended returns the limits of 0 in a whole set that look like mistakes: credits without a
// plan, and limits for everybody. The others close a plan or a route.
func Unintended(policies []quota.Policy) []ZeroLimit {
	return slices.DeleteFunc(zeroLimits(policies), func(z ZeroLimit) bool { return z.selects() && !z.holdsCredits() })
}

// Lint is quota.Lint with the warnings that need the whole set.
func Lint(policies []quota.Policy) []string {
	warnings := quota.Lint(policies)
	for _, z := range Unintended(policies) {
		if !z.linted() {
			warnings = append(warnings, z.warning())
		}
	}
	return warnings
}

// newDenials warns of the limits of 0 that a change creates, or applies to other requests.
func newDenials(before, after []quota.Policy) (warnings []string) {
	former := map[string]*quota.Policy{}
	for _, z := range zeroLimits(before) {
		former[z.ID] = z.Policy
	}

	for _, z := range zeroLimits(after) {
		was := former[z.ID]
		if !z.linted() && (was == nil || !sameRequests(was, z.Policy)) {
			warnings = append(warnings, z.warning())
		}
	}
	return warnings
}

func sameRequests(a, b *quota.Policy) bool {
	return maps.EqualFunc(a.Conditions(), b.Conditions(), slices.Equal) && reflect.DeepEqual(a.Except, b.Except) &&
		a.Unit == b.Unit && a.OnMissingKey == b.OnMissingKey
}

func overflowIDs(policies []quota.Policy) map[string]bool {
	ids := map[string]bool{}
	for i := range policies {
		if id := policies[i].Overflow; id != "" {
			ids[id] = true
		}
	}
	return ids
}
