package rpc

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"connectrpc.com/connect"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// featuresHeader tells a coordinator which policy features a following node supports.
// The first release sends none, and panics on a policy that it does not understand.
const featuresHeader = "Weir-Features"

// Features returns this build's policy features, as in regional.Member.Features.
var Features = sync.OnceValue(func() string { return strings.Join(quota.SupportedFeatures(), ",") })

// AnnounceFeatures returns a context for one call, which tells the server this build's features.
func AnnounceFeatures(ctx context.Context) context.Context {
	ctx, call := connect.NewClientContext(ctx)
	call.RequestHeader().Set(featuresHeader, Features())
	return ctx
}

func announcedFeatures(ctx context.Context) string {
	if call, ok := connect.CallInfoForHandlerContext(ctx); ok {
		return call.RequestHeader().Get(featuresHeader)
	}
	return ""
}

// missingFeatures returns the features that a policy needs and a comma-separated list lacks.
func missingFeatures(p *quota.Policy, supported string) []string {
	if supported == Features() {
		return nil
	}
	return slices.DeleteFunc(p.Features(), func(f string) bool { return slices.Contains(strings.Split(supported, ","), f) })
}

// patternFeatures give a wider meaning to match values that were always valid. A node without
// them compares the values literally, so a policy from before an upgrade keeps working there.
var patternFeatures = []string{"cidr", "innerWildcard", "routePattern"}

// SplitPolicies separates the policies that are safe to give to a node with these features from the others.
func SplitPolicies(policies []quota.Policy, supported string) (safe, withheld []quota.Policy) {
	for _, p := range policies {
		misread := slices.ContainsFunc(missingFeatures(&p, supported), func(f string) bool { return !slices.Contains(patternFeatures, f) })
		// A node that announces features skips an unreadable policy by itself.
		if misread || p.Unreadable != nil && supported == "" {
			withheld = append(withheld, p)
		} else {
			safe = append(safe, p)
		}
	}
	return safe, withheld
}

// unsupported returns the ids of the policies that a node with these features does not enforce in full.
func unsupported(policies []quota.Policy, supported string) (ids []string) {
	for i := range policies {
		if len(missingFeatures(&policies[i], supported)) > 0 {
			ids = append(ids, policies[i].ID)
		}
	}
	return ids
}

// admit refuses a policy that a live member does not support. Coordinators count
// too: an old one would drop the fields it does not know.
func (p Policies) admit(policy *quota.Policy) error {
	if p.Members == nil || len(policy.Features()) == 0 {
		return nil
	}
	var lacking []string
	for _, m := range p.Members() {
		if missing := missingFeatures(policy, m.Features); len(missing) > 0 {
			lacking = append(lacking, describeMember(m)+" lacks "+strings.Join(missing, ", "))
		}
	}
	if len(lacking) == 0 {
		return nil
	}
	slices.Sort(lacking)
	if more := len(lacking) - 5; more > 0 {
		lacking = append(lacking[:5], fmt.Sprintf("and %d more", more))
	}
	return connect.NewError(connect.CodeFailedPrecondition,
		fmt.Errorf("policy %s needs a newer version of Weir: %s; upgrade first", policy.ID, strings.Join(lacking, "; ")))
}

func describeMember(m regional.Member) string {
	kind := "node"
	if m.Region == "" {
		kind = "coordinator"
	}
	return fmt.Sprintf("%s %s (version %s)", kind, m.Name, cmp.Or(m.Version, "unknown"))
}
