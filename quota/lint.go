package quota

import (
	"fmt"
	"math"
	"net/netip"
	"regexp"
	"slices"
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
		if p.Shared() && p.Capacity != nil && p.MaxWait == 0 {
			least := math.Ceil(p.Refill() * DefaultBorrowWait.Seconds())
			warn(float64(*p.Capacity) < least, fmt.Sprintf("refills faster than regions can borrow, so some checks may be denied wrongly; a capacity of %.0f or more, or scope: regional, avoids it", least))
		}
		warn(p.Algorithm == SlidingLog && !p.Unlimited && *p.Limit > 10_000, "keeps an entry of about 100 bytes per request in the window; a token bucket needs one entry per key")
		envoyEntries := strings.Split(p.Match["descriptor"], ",") // they hold any text, whatever their names
		for _, attribute := range p.attributeNames() {
			for _, known := range []string{"apiKey", ipAttribute, routeAttribute} {
				if attribute != known && strings.EqualFold(attribute, known) && !slices.Contains(envoyEntries, attribute) {
					warn(true, fmt.Sprintf("gateways send %s, not %s; attribute names are case-sensitive", known, attribute))
				}
			}
		}
		for attribute, pattern := range p.patterns() {
			if text := lintPattern(attribute, pattern); text != "" && !slices.Contains(envoyEntries, attribute) {
				warn(true, fmt.Sprintf("%s %q %s", attribute, pattern, text))
			}
		}
	}
	return append(warnings, lintCaps(policies)...)
}

// attributeNames returns each attribute of key, match and except once.
func (p *Policy) attributeNames() []string {
	names := slices.Clone(p.Key)
	for attribute := range p.patterns() {
		names = append(names, attribute)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

var (
	methodName = regexp.MustCompile(`^([A-Za-z-]*|\*)$`)
	// otherSyntax finds regular expressions and the placeholders of other routers.
	otherSyntax = regexp.MustCompile(`/:\w|/\.[*+]|[{}<>^|\[\\]|\$$`)
)

// lintPattern warns about a pattern that gateways never match. It is not an error,
// because a caller of the API may send exactly that text.
func lintPattern(attribute, pattern string) string {
	switch {
	case pattern != strings.TrimSpace(pattern):
		return "starts or ends with white space; remove it"
	case strings.Contains(pattern, ", "):
		return "is one value; write a list in brackets, such as [free, trial]"
	case attribute == routeAttribute:
		return lintRoute(pattern)
	case attribute == ipAttribute && pattern != "" && !strings.Contains(pattern, "*"):
		_, isNetwork := parseNetwork(attribute, pattern)
		if _, err := netip.ParseAddr(pattern); err != nil && !isNetwork {
			return "is neither an address nor a network; write 10.1.2.3, 10.0.0.0/8 or a list of them"
		}
	}
	return ""
}

func lintRoute(pattern string) string {
	r, ok := splitRoute(pattern)
	switch {
	case !ok && (!strings.ContainsAny(pattern, "/ ") || strings.HasPrefix(pattern, "*") || strings.HasSuffix(pattern, " *")):
		return "" // a route's name, or a plain wildcard
	case !ok || !methodName.MatchString(r.method) || strings.EqualFold(r.method, "ANY") || strings.Contains(r.path, " /"):
		return `never matches behind a gateway; write "GET /path", "/path" for any method, or a list of them`
	case strings.ContainsAny(pattern, "?#"):
		return "never matches behind a gateway, which removes the query and fragment; write the path alone"
	case strings.Contains(pattern, ";"):
		return "matches with any ;parameters or none; write the path alone"
	case otherSyntax.MatchString(placeholder.ReplaceAllString(restPlaceholder.ReplaceAllString(r.path, "x"), "x")):
		return "has pattern syntax that is taken literally; write {name} for one segment and * for any text"
	}
	return ""
}
