package quota

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Lint returns warnings about policies that are valid but may not do what their author expects.
func Lint(policies []Policy) []string {
	var warnings []string
	for _, p := range policies {
		warn := func(when bool, text string) {
			if when {
				warnings = append(warnings, p.ID+": "+text)
			}
		}
		if reason := p.unusable(); reason != "" {
			warn(true, "this version skips it: "+reason)
			continue
		}
		warn(len(p.Key) == 0 && !p.Unlimited, "has no key, so all requests that match share one limit")
		warn(p.deniesAll(), "has a limit of 0 and no match, so it denies every request without an override")
		if p.Shared() && p.Capacity != nil && p.MaxWait == 0 {
			least := math.Ceil(p.Refill() * DefaultBorrowWait.Seconds())
			warn(float64(*p.Capacity) < least, fmt.Sprintf("its capacity is too small for its rate when regions share it, so some checks may be denied wrongly. A capacity of %.0f or more, or scope: regional, avoids it", least))
		}
		warn(p.Algorithm == SlidingLog && !p.Unlimited && *p.Limit > 10_000, "keeps an entry of about 100 bytes per request in the window; a token bucket needs one entry per key")
		warn(p.Unlimited && (p.LockFor != 0 || p.Denial != Denial{}), "denial and lockFor have no effect without a limit, except on keys with an override")
		warn(strings.Contains(p.Denial.Message+p.Denial.URL, "{"), "denial has braces, but Weir fills in no placeholders, so clients see them as they are")
		warn(p.OnStoreFailure == Closed && p.Soft, "onStoreFailure: closed has no effect in a soft quota, which denies nothing unless a customer has a cap. Write open. To deny requests during an outage, add a closed quota without soft on the same meter")
		warn(p.OnStoreFailure == Closed && p.Unlimited && p.OnMissingKey != MissingDeny, "onStoreFailure: closed has no effect without a limit, except on keys with an override; write open")
		warn(p.BorrowWait != nil && !p.Shared() && p.SubBuckets <= 1, "borrowWait has no effect with scope: "+p.Scope+", which never waits for another region; remove it")
		for _, attribute := range []string{"apiKey", ipAttribute} {
			warn(p.Period == PeriodLifetime && slices.Contains(p.Key, attribute), "keeps a record for ever for each "+attribute+
				", which callers choose, so Redis grows without bound. Count by customer, or use a period that ends")
		}
		question := p.SecretQuestion()
		warn(question != "", question)
		envoyEntries := strings.Split(p.Match["descriptor"], ",") // they hold any text, whatever their names
		for _, attribute := range p.attributeNames() {
			text := lintAttribute(attribute)
			warn(text != "" && !slices.Contains(envoyEntries, attribute), text)
		}
		for attribute, pattern := range p.patterns() {
			text, shown := lintPattern(attribute, pattern), strconv.Quote(pattern)
			if p.IsSecret(attribute) {
				shown = "pattern"
			}
			warn(text != "" && !slices.Contains(envoyEntries, attribute), attribute+" "+shown+" "+text)
		}
		for _, text := range lintParentRoutes(&p) {
			warn(!slices.Contains(envoyEntries, routeAttribute), text)
		}
	}
	return append(warnings, lintCaps(policies)...)
}

// deniesAll leaves out quotas, where a limit of 0 stands for prepaid credits.
func (p *Policy) deniesAll() bool {
	size := cmp.Or(p.Capacity, p.Limit)
	selects := len(p.Conditions())+len(p.Except) > 0 || p.Unit != "" || p.OnMissingKey == MissingSkip
	return size != nil && *size == 0 && !selects && !p.Shadow && p.Algorithm != Quota
}

// attributeNames returns each attribute of key, breakdown, match and except once.
func (p *Policy) attributeNames() []string {
	names := slices.Concat(p.Key, p.Breakdown)
	for attribute := range p.patterns() {
		names = append(names, attribute)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
