package quota

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/weirhq/weir/internal/base/clientip"

	"github.com/weirhq/weir/internal/base/anniversary"
)

var idPattern = regexp.MustCompile(`^[A-Za-z0-9_.:/-]{1,64}$`)

var unitPattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_.-]{0,63}$`)

// choices are the values that a field may have.
var choices = map[string][]string{
	"algorithm":      {TokenBucket, SlidingLog, Concurrency, Quota},
	"scope":          {Global, Regional, Replicated},
	"enforcement":    {Exact, Leased},
	"onStoreFailure": {Local, Open, Closed},
	"onMissingKey":   {MissingShare, MissingSkip, MissingDeny},
	"period":         {PeriodHour, PeriodDay, PeriodWeek, PeriodMonth, PeriodYear, PeriodLifetime},
}

type setting struct{ field, value string }

// chosen returns the values of the fields that choices lists.
func (p *Policy) chosen() []setting {
	return []setting{
		{"algorithm", p.Algorithm}, {"scope", p.Scope}, {"enforcement", p.Enforcement},
		{"onStoreFailure", p.OnStoreFailure}, {"onMissingKey", p.OnMissingKey}, {"period", p.Period},
	}
}

// amountFields say how much may pass, and optionFields how it is counted. Both name
// the algorithms that a field is for. Other fields are for all algorithms.
var (
	amountFields = map[string][]string{
		"capacity":        {TokenBucket},
		"refillPerSecond": {TokenBucket},
		"refillPerMinute": {TokenBucket},
		"refillPerHour":   {TokenBucket},
		"refillPerDay":    {TokenBucket},
		"limit":           {SlidingLog, Concurrency, Quota},
		"window":          {SlidingLog},
		"lease":           {Concurrency},
	}
	optionFields = map[string][]string{
		"unit":       {TokenBucket, Quota},
		"subBuckets": {TokenBucket},
		"maxWait":    {TokenBucket},
		"lockFor":    {SlidingLog},
		"period":     {Quota},
		"timeZone":   {Quota},
		"resetDay":   {Quota},
		"resetDate":  {Quota},
		"meter":      {Quota},
		"notifyAt":   {Quota},
		"soft":       {Quota},
		"overflow":   {Quota},
		"bill":       {Quota},
		"breakdown":  {Quota},
	}
)

const (
	maxCount       = 1 << 40
	maxDescription = 1000
	maxBreakdown   = 5
	tenYears       = 10 * 365 * 24 * time.Hour
)

type checks []Problem

// want notes a problem unless ok.
func (c *checks) want(ok bool, path, reason, remedy string) {
	if !ok {
		*c = append(*c, Problem{Path: path, Reason: reason, Remedy: remedy})
	}
}

// Validate returns all problems of a policy. Their paths start at its fields.
func (p *Policy) Validate() []Problem {
	var c checks
	if p.Unreadable != nil {
		c.want(false, "id", "names a policy that a newer version wrote: "+p.Unreadable.Reason, "upgrade Weir, or apply the policy again")
		return c
	}
	c.want(p.ID != "", "id", "is missing", "write a name like api-free")
	c.name("id", p.ID)
	c.want(len(p.Description) <= maxDescription && !strings.ContainsFunc(p.Description, func(r rune) bool { return unicode.IsControl(r) && r != '\n' }),
		"description", fmt.Sprintf("must be at most %d bytes of text without control characters", maxDescription), "shorten it, or use a YAML comment")
	c.selection(p)
	for _, s := range p.chosen() {
		if known := choices[s.field]; s.value != "" && !slices.Contains(known, s.value) {
			c.want(false, s.field, fmt.Sprintf("cannot be %q", clip(s.value)), advice(nearest(s.value, known), known))
		}
	}
	c.want(p.OnStoreFailure != "", "onStoreFailure", "is missing", "say what happens when Redis does not answer: local, open or closed")
	c.want(p.Unit == "" || unitPattern.MatchString(p.Unit), "unit", "must be a letter followed by up to 63 letters, digits or _ . -", "write a name like tokens")
	c.want(p.BorrowWait == nil || *p.BorrowWait >= 0 && *p.BorrowWait <= Duration(MaxBorrowWait), "borrowWait", "must be between 0s and 2s", "write 0s to never wait for other regions")
	c.want(p.SubBuckets >= 0 && p.SubBuckets <= 64, "subBuckets", "must be between 0 and 64", "write for example 8 for a key that is too hot for one shard")
	if p.MaxWait != 0 {
		c.maxWait(p)
	}
	if p.LockFor != 0 {
		c.lockFor(p.LockFor)
	}
	if p.Denial != (Denial{}) {
		c.denial(p)
	}

	algorithm := p.algorithm()
	if !slices.Contains(choices["algorithm"], algorithm) {
		return c
	}
	if algorithm == Quota {
		c.quota(p)
	} else {
		c.want(algorithm == TokenBucket || p.Scope != Replicated, "scope", "replicated is for token buckets", "write global or regional")
	}
	c.want(algorithm == TokenBucket || algorithm == Quota || p.Enforcement != Leased, "enforcement", "leased is for token buckets and quotas", "remove it")
	if p.Overdraft != nil {
		c.overdraft(p)
	}
	if !c.misplaced(p) && !p.Unlimited {
		c.numbers(p.Numbers, algorithm)
	}
	return c
}

// With returns the policy with an override's numbers, and an error if they do not suit it.
func (p *Policy) With(n Numbers) (Policy, error) {
	changed := *p
	changed.Numbers = *p.overridden(&n)
	c := checks(changed.Validate())
	c.want(p.Algorithm != Quota || n != Numbers{}, "limit", "is missing", "set limit, unlimited, timeZone, resetDay or resetDate")
	return changed, invalid(c)
}

func (c *checks) name(field, value string) {
	c.want(value == "" || idPattern.MatchString(value), field, "must be 1 to 64 letters, digits or _ . : / -", "write a name like api-free")
}

// prefix checks the length of the networks that a policy counts by.
func (c *checks) prefix(p *Policy, field string, bits int, shortEnough bool, longest string, usual int) {
	const shortest = 8
	if bits == 0 {
		return
	}
	c.want(slices.Contains(p.Key, ipAttribute), field, "has no effect without ip in key", "add ip to key, or remove it")
	c.want(bits >= shortest && shortEnough, field, fmt.Sprintf("must be from %d to %s", shortest, longest), fmt.Sprintf("write for example %d, or remove it to count each client", usual))
}

// selection checks which requests the policy applies to, and what it counts them by.
func (c *checks) selection(p *Policy) {
	usesRoute := slices.Contains(p.Key, routeAttribute)
	conditions := func(path string, all Conditions) {
		for _, a := range slices.Sorted(maps.Keys(all)) {
			at := path + "." + clip(a)
			c.want(!unprintable(a), at, "has an empty or unprintable attribute name", "write for example { plan: free }")
			c.want(len(all[a]) > 0, at, "is an empty list, which matches nothing", "list the values, or remove the condition")
			usesRoute = usesRoute || a == routeAttribute
		}
	}
	conditions("match", p.Conditions())
	for i, exemption := range p.Except {
		path := fmt.Sprintf("except[%d]", i)
		c.want(len(exemption) > 0, path, "has no conditions, so it exempts every request", "write for example { ip: 10.0.0.0/8 }")
		conditions(path, exemption)
	}
	c.want(usesRoute || !p.IgnoreRouteCase, "ignoreRouteCase", "has no effect without route in match, except or key", "remove it")
	c.want(!p.IgnoreRouteCase || !p.ExactRouteCase, "ignoreRouteCase", "contradicts ExactRouteCase", "set only one of the two")
	c.prefix(p, "ipv4Prefix", p.IPv4Prefix, p.IPv4Prefix <= 31, "31", 24)
	c.prefix(p, "ipv6Prefix", p.IPv6Prefix, p.IPv6Prefix <= clientip.Bits || p.IPv6Prefix == eachAddress, "64, or 128", 48)
	for i, a := range p.Key {
		c.want(!unprintable(a), fmt.Sprintf("key[%d]", i), "is an empty or unprintable attribute name", "write for example apiKey")
	}
	key := slices.Sorted(slices.Values(p.Key))
	for i, a := range p.Secret {
		_, inKey := slices.BinarySearch(key, a)
		c.want(inKey || slices.Contains(p.Breakdown, a), fmt.Sprintf("secret[%d]", i), "is not in the key or the breakdown", "list only their attributes: no others are stored")
	}
	c.want(p.OnMissingKey == "" || len(p.Key) > 0, "onMissingKey", "has no effect without a key", "add a key, or remove the field")
}

func unprintable(name string) bool {
	return name == "" || strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) })
}

func (c *checks) quota(p *Policy) {
	c.want(p.Period != "", "period", "is missing", advice("", choices["period"]))
	c.want(p.Shared(), "scope", "must be global in a quota", "remove it; for a quota per region, add an attribute that names the region to the key")
	c.name("meter", p.Meter)
	c.name("overflow", p.Overflow)
	c.want(p.Overflow == "" || !p.Soft && !p.Shadow, "overflow", "has no effect in a soft or shadow quota, which every cost fits", "remove one of the two")
	_, known := loadZone(p.TimeZone)
	c.want(known, "timeZone", fmt.Sprintf("%q is not a known time zone", clip(p.TimeZone)), "write an IANA name such as Europe/Berlin or UTC")
	c.want(p.TimeZone == "" || p.Period != PeriodLifetime, "timeZone", "has no effect with period: lifetime", "remove it")
	if p.ResetDay != 0 {
		c.resetDay(p.ResetDay)
		remedy := "change the period or remove the field"
		if p.Period == PeriodYear {
			remedy = "use resetDate, such as 03-15"
		}
		c.want(p.Period == PeriodMonth, "resetDay", "is for period: month", remedy)
	}
	if p.ResetDate != "" {
		c.want(anniversary.Valid(p.ResetDate), "resetDate", fmt.Sprintf("%q is not a date", clip(p.ResetDate)), anniversary.Remedy)
		c.want(p.Period == PeriodYear, "resetDate", "is for period: year", "change the period or remove the field")
	}
	c.bill(p.Bill)
	c.breakdown(p.Breakdown)
	seen := map[int]bool{}
	for i, percent := range p.NotifyAt {
		path := fmt.Sprintf("notifyAt[%d]", i)
		c.want(percent >= 1 && (percent <= 100 || p.Soft && percent <= 1000), path, "must be a percentage from 1 to 100, or to 1000 in a soft quota", "write for example [80, 100]")
		c.want(!seen[percent], path, "appears twice", "remove one of the two")
		seen[percent] = true
	}
}

func (c *checks) breakdown(attributes []string) {
	c.want(len(attributes) <= maxBreakdown, "breakdown", fmt.Sprintf("has more than %d attributes", maxBreakdown), "keep those that explain a bill, such as [route, apiKey]")
	for i, a := range attributes {
		path := fmt.Sprintf("breakdown[%d]", i)
		c.want(!unprintable(a), path, "is an empty or unprintable attribute name", "write for example route")
		c.want(slices.Index(attributes, a) == i, path, "appears twice", "remove one of the two")
	}
}

func (c *checks) maxWait(p *Policy) {
	const divided, remedy = "cannot be combined with maxWait, which needs one undivided bucket", "remove one of the two"
	c.want(p.MaxWait >= Duration(time.Millisecond) && p.MaxWait <= Duration(24*time.Hour), "maxWait", "must be between 1ms and 24h", "write for example 30s")
	c.want(p.Scope != Replicated, "scope", "replicated "+divided, remedy)
	c.want(p.Enforcement != Leased, "enforcement", "leased "+divided, remedy)
	c.want(p.SubBuckets <= 1, "subBuckets", divided, remedy)
}

func (c *checks) lockFor(d Duration) {
	c.want(d >= Duration(time.Millisecond) && d <= Duration(tenYears), "lockFor", "must be between 1ms and ten years", "write for example 15m, or remove it for no lockout")
}

func (c *checks) resetDay(day int) {
	c.want(day >= 1 && day <= 31, "resetDay", "must be between 1 and 31", "write 31 for the last day of each month")
}

// misplaced reports fields that would have no effect, and whether some belong to another algorithm.
func (c *checks) misplaced(p *Policy) (found bool) {
	for _, f := range policyFieldList {
		algorithms, isAmount := amountFields[f.Name]
		if !isAmount {
			algorithms = optionFields[f.Name]
		}
		switch {
		case algorithms == nil || p.field(f).IsZero():
		case isAmount && p.Unlimited:
			c.want(false, f.Name, "contradicts unlimited: true", "remove one of the two")
		case !slices.Contains(algorithms, p.algorithm()):
			found = true
			c.want(false, f.Name, "is for algorithm "+strings.Join(algorithms, " or ")+", not "+p.algorithm(), "change the algorithm or remove the field")
		}
	}
	return found
}

func (c *checks) numbers(n Numbers, algorithm string) {
	count := func(v *int64, field, remedy string) float64 {
		c.want(v != nil, field, "is missing", remedy)
		c.want(v == nil || *v >= 0 && *v <= maxCount, field, "must be between 0 and 2^40", "write 0 to admit nothing, or unlimited: true instead to admit everything")
		if v == nil {
			return 0
		}
		return float64(*v)
	}
	switch algorithm {
	case TokenBucket:
		c.refill(n, count(n.Capacity, "capacity", "set the burst size, or write a rate such as limit: 100 per minute"))
	case SlidingLog:
		count(n.Limit, "limit", "set the number of requests per window")
		c.want(n.Window >= Duration(time.Millisecond) && n.Window <= Duration(tenYears), "window", "must be between 1ms and ten years", "write for example 60s, 15m or 24h")
	case Quota:
		count(n.Limit, "limit", "set the usage allowed per period")
	case Concurrency:
		count(n.Limit, "limit", "set the number of requests in flight")
		c.want(n.Lease == 0 || n.Lease >= Duration(time.Second) && n.Lease <= Duration(tenYears), "lease", "must be between 1s and ten years", "write the time after which an unreleased slot is freed, such as 30s")
	}
}

func (c *checks) refill(n Numbers, capacity float64) {
	var given []string
	for i, v := range []float64{n.RefillPerSecond, n.RefillPerMinute, n.RefillPerHour, n.RefillPerDay} {
		if v != 0 {
			given = append(given, "refillPer"+[]string{"Second", "Minute", "Hour", "Day"}[i])
		}
	}
	switch rate := n.Refill(); {
	case len(given) == 0:
		c.want(capacity == 0, "refillPerMinute", "is missing or 0", "set the sustained rate with refillPerSecond, refillPerMinute, refillPerHour or refillPerDay")
	case len(given) > 1:
		c.want(false, given[1], "conflicts with "+given[0], "remove one of them")
	case !(rate > 0 && rate <= maxCount):
		c.want(false, given[0], "must be above 0 and at most 2^40 a second", "write for example 100")
	default:
		c.want(capacity/rate <= tenYears.Seconds(), given[0], "needs over ten years to fill the capacity", "raise it, or lower the capacity")
	}
}
