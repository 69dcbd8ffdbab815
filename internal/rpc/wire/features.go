package wire

import (
	"context"
	"slices"
	"strings"
	"sync"

	"connectrpc.com/connect"

	"github.com/weirhq/weir/quota"
)

// featuresHeader tells a coordinator which policy features a following node supports.
// The first release sends none, and panics on a policy that it does not understand.
const featuresHeader = "Weir-Features"

// FeatureSchedules is the support for quota.Schedule and Override.Standing.
const FeatureSchedules = "schedules"

// FeatureRegions is the support for quota.RegionList.
const FeatureRegions = "regions"

// FeatureWithdrawals is the support for quota.Record.Withdrawn.
const FeatureWithdrawals = "withdrawals"

// FeatureCustomers is the support for the customer directory.
const FeatureCustomers = "customers"

// FeatureBackups is the care for quota usage that has reached only one other region.
const FeatureBackups = "backups"

// Features returns this build's features, as in regional.Member.Features.
var Features = sync.OnceValue(func() string {
	return strings.Join(append(quota.SupportedFeatures(), FeatureSchedules, FeatureRegions, FeatureWithdrawals, FeatureBackups, FeatureCustomers), ",")
})

// Supports reports whether a comma-separated list has a feature.
func Supports(supported, feature string) bool {
	return slices.Contains(strings.Split(supported, ","), feature)
}

// AnnounceFeatures returns a context for one call, which tells the server this build's features.
func AnnounceFeatures(ctx context.Context) context.Context {
	ctx, call := connect.NewClientContext(ctx)
	call.RequestHeader().Set(featuresHeader, Features())
	return ctx
}

// AnnouncedFeatures returns the features that the caller of a handler announced.
func AnnouncedFeatures(ctx context.Context) string {
	if call, ok := connect.CallInfoForHandlerContext(ctx); ok {
		return call.RequestHeader().Get(featuresHeader)
	}
	return ""
}

// MissingFeatures returns the features that a policy needs and a comma-separated list lacks.
func MissingFeatures(p *quota.Policy, supported string) []string {
	if supported == Features() {
		return nil
	}
	return slices.DeleteFunc(p.Features(), func(f string) bool { return Supports(supported, f) })
}

// patternFeatures give a wider meaning to match values that were always valid. A node without
// them compares the values literally, so a policy from before an upgrade keeps working there.
var patternFeatures = []string{"cidr", "innerWildcard", "routePattern"}

// SplitPolicies separates the policies that are safe to give to a node with these features from the others.
func SplitPolicies(policies []quota.Policy, supported string) (safe, withheld []quota.Policy) {
	for _, p := range policies {
		misread := slices.ContainsFunc(MissingFeatures(&p, supported), func(f string) bool { return !slices.Contains(patternFeatures, f) })
		// A node that announces features skips an unreadable policy by itself.
		if misread || p.Unreadable != nil && supported == "" {
			withheld = append(withheld, p)
		} else {
			safe = append(safe, p)
		}
	}
	return safe, withheld
}
