package wire

import (
	"context"
	"slices"
	"strconv"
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

// FeatureHomes is the support for token buckets that follow their customers.
const FeatureHomes = "homes"

// FeatureManagers is the support for tokens of role manager, and for balances.
const FeatureManagers = "managers"

// FeatureRoutine is the care for quota usage that one node has queued for the ledger alone.
const FeatureRoutine = "routine"

// FeatureReceipts is the support for receipts that name the key and the plan of their check.
const FeatureReceipts = "receipts"

// FeatureOverdraft is the support for overdrafts, and for the policy field that turns them off.
const FeatureOverdraft = "overdraft"

// FeatureFills is the support for the generations of package fill.
const FeatureFills = "fills"

// FeatureLives is the care for a record that one region has charged under several writers, and for overdrafts of quotas.
const FeatureLives = "lives"

// FeatureSubscriptions is the support for a customer's pending changes and caps.
const FeatureSubscriptions = "subscriptions"

// FeatureWholeLimits is the support for whole limits in memory while Redis is down, and for the policy field that turns them off.
const FeatureWholeLimits = "wholeLimits"

// FeatureWholeSlots is FeatureWholeLimits for concurrency limits and corrections.
const FeatureWholeSlots = "wholeSlots"

// FeatureHolders is the support for the calls of outage.Holder, and for unused records that expire early.
const FeatureHolders = "holders"

// FeatureDenialHistory is the reporting and storing of denials by minute.
const FeatureDenialHistory = "denialHistory"

// FeatureStoredShares is the support for parts of a bucket whose tokens follow their share.
const FeatureStoredShares = "storedShares"

// FeatureMeterCalendars is the support for quota.Schedule.ByMeter.
const FeatureMeterCalendars = "meterCalendars"

// FeatureResetDate is the support for yearly quotas that start on another date than 1 January.
const FeatureResetDate = "resetDate"

// FeatureAddressSlots is the support for the concurrency slots of address checks.
const FeatureAddressSlots = "addressSlots"

// FeatureKeyDefaults is the support for package keying, for sealed keys of overrides, and for ipv6Prefix: 128.
const FeatureKeyDefaults = "keyDefaults"

// featureIPPrefix is the support for policies that count by a network.
const featureIPPrefix = "ipPrefix"

// featureDenial is the support for policies that word their own denials.
const featureDenial = "denial"

// featureLockFor is the support for sliding logs with a lockout.
const featureLockFor = "lockFor"

// featureLeasedQuota is the support for quotas with enforcement: leased.
const featureLeasedQuota = "leasedQuota"

// namedFeatures are announced by name, because released processes look for these names. The list must not
// grow: a member's announcement in gossip has 512 bytes.
const namedFeatures = "cidr,description,except,ignoreRouteCase,innerWildcard,longBorrowWait,matchList,maxWait,onMissingKey,overflow,quota," +
	"routePattern,secret,unit,schedules,regions,withdrawals,backups,customers"

// numberedFeatures are all later features, of policies too. A process announces how many of them it has,
// so add a new one at the end, and never remove one.
var numberedFeatures = []string{
	FeatureHomes, FeatureManagers, FeatureRoutine, FeatureReceipts, FeatureOverdraft, FeatureFills, FeatureLives, FeatureSubscriptions, FeatureWholeLimits,
	FeatureDenialHistory, featureIPPrefix, featureDenial, featureLockFor, FeatureWholeSlots, FeatureHolders, featureLeasedQuota,
	FeatureStoredShares, FeatureMeterCalendars, FeatureResetDate, FeatureAddressSlots, FeatureKeyDefaults,
}

// Features returns this build's features, as in regional.Member.Features: the named ones, and the count of the others.
var Features = sync.OnceValue(func() string { return namedFeatures + "," + strconv.Itoa(len(numberedFeatures)) })

// Supports reports whether a process that announced these features has one of them.
func Supports(announced, feature string) bool {
	words := strings.Split(announced, ",")
	if i := slices.Index(numberedFeatures, feature); i >= 0 {
		count, err := strconv.Atoi(words[len(words)-1])
		return err == nil && i < count
	}
	return slices.Contains(words, feature)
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
