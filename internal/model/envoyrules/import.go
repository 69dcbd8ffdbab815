// Package envoyrules converts the rules of envoyproxy/ratelimit to policies, and names the attributes that hold a descriptor.
package envoyrules

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/weirhq/weir/quota"
)

// Import converts configurations, plain or in ConfigMaps. It also returns notes on what behaves differently.
func Import(files []quota.File, long LongWindows) ([]quota.Policy, []string, error) {
	i := importer{long: long, domains: map[string][]rule{}, namesakes: map[string]int{}}
	for _, file := range files {
		if err := i.read(file); err != nil {
			i.problems = append(i.problems, err)
		}
	}
	if len(i.domains) == 0 && len(i.problems) == 0 {
		return nil, nil, fmt.Errorf("%w: found no configuration; give a file with domain and descriptors, or a ConfigMap that holds one", quota.ErrInvalid)
	}
	for _, domain := range slices.Sorted(maps.Keys(i.domains)) {
		i.countNames(domain, nil, i.domains[domain])
	}
	for _, domain := range slices.Sorted(maps.Keys(i.domains)) {
		i.walk(domain, nil, i.domains[domain])
	}
	if err := errors.Join(i.problems...); err != nil {
		return nil, nil, fmt.Errorf("%w: %w", quota.ErrInvalid, err)
	}
	if len(i.policies) > 0 {
		i.notes = append(i.notes, "all policies have onStoreFailure: local; change it to closed for logins and other security limits",
			"if Envoy reports usage after the response (apply_on_stream_done), see --envoy-denied-hits in weir regional --help")
	}
	return i.policies, i.notes, nil
}

type importer struct {
	long     LongWindows
	domains  map[string][]rule
	policies []quota.Policy
	notes    []string
	problems []error
	// namesakes counts the limits that have each name.
	namesakes map[string]int
}

func (i *importer) note(subject, text string) { i.notes = append(i.notes, subject+": "+text) }

func (i *importer) refuseIf(wrong bool, subject, text string) {
	if wrong {
		i.problems = append(i.problems, errors.New(subject+": "+text))
	}
}

// level is a rule on the way from the domain to a limit.
type level struct {
	rule
	// closer holds the values of the sibling rules that the service prefers to this one.
	closer quota.Patterns
}

func (i *importer) walk(domain string, above []level, siblings []rule) {
	seen := map[string]bool{}
	for n, r := range siblings {
		chain := append(slices.Clone(above), level{r, closerValues(siblings, n)})
		id := i.id(domain, chain)
		identity := r.Key // as the service builds it
		if r.Value != "" {
			identity += "_" + r.Value
		}
		i.refuseIf(seen[identity], id, "another descriptor at this level has the same key and value; remove one")
		seen[identity] = true
		i.checkRule(id, r)
		// An unlimited rule needs no policy: it appears in the exemptions of its siblings.
		if r.limits() {
			p := importedPolicy(id, domain, chain)
			i.setLimit(&p, r.Limit)
			i.hideCredentials(&p)
			for _, problem := range p.Validate() {
				i.refuseIf(len(i.problems) == 0, id, problem.String())
			}
			i.policies = append(i.policies, p)
		}
		i.walk(domain, chain, r.Rules)
	}
}

func (r *rule) limits() bool   { return r.Limit != nil && !r.Limit.Unlimited }
func (r *rule) wildcard() bool { return strings.Contains(r.Value, "*") }
func (r *rule) exact() bool    { return r.Value != "" && !r.wildcard() }

// closerValues returns the values that take requests away from siblings[n]. The service tries the exact
// value, then the wildcards in order, then the rule without a value, and never backtracks.
func closerValues(siblings []rule, n int) (closer quota.Patterns) {
	r := siblings[n]
	if r.exact() {
		return nil
	}
	for m, other := range siblings {
		preferred := other.exact() || (other.wildcard() && (m < n || r.Value == ""))
		// Values that start differently cannot match the same request.
		ours, _, _ := strings.Cut(r.Value, "*")
		theirs, _, _ := strings.Cut(other.Value, "*")
		overlap := strings.HasPrefix(theirs, ours) || strings.HasPrefix(ours, theirs)
		if other.Key != r.Key || !preferred || !overlap {
			continue
		}
		closer = append(closer, other.Value)
		if strings.Trim(other.Value, "*") == "" { // the service's star also matches an empty value
			closer = append(closer, "")
		}
	}
	return closer
}

// importedPolicy matches exactly the entries of the chain, and counts by those that may vary.
func importedPolicy(id, domain string, chain []level) quota.Policy {
	keys := make([]string, len(chain))
	for n, l := range chain {
		keys[n] = l.Key
	}
	last := chain[len(chain)-1]
	p := quota.Policy{
		ID: id, Match: map[string]string{"domain": domain, "descriptor": DescriptorName(keys)},
		OnStoreFailure: quota.Local, Shadow: last.Shadow,
	}
	if descriptor := p.Match["descriptor"]; strings.Contains(descriptor, "*") {
		// Patterns cannot escape a key's star, which would also match further entries.
		p.Except = []quota.Conditions{{"descriptor": {"*" + strings.Repeat(",*", strings.Count(descriptor, ",")+1)}}}
	}
	constant := "descriptor"
	for n, name := range AttributeNames(keys) {
		l := chain[n]
		if strings.Trim(l.Value, "*") != "" || strings.Contains(l.Key, "*") {
			p.Match[name] = l.Value
		}
		if len(l.closer) > 0 {
			p.Except = append(p.Except, quota.Conditions{name: l.closer})
		}
		if l.exact() {
			constant = name
		} else if !l.Share {
			p.Key = append(p.Key, name)
		}
	}
	if len(p.Key) == 0 { // a region can borrow the whole limit only from a policy with a key
		p.Key = []string{constant}
	}
	return p
}

// checkRule refuses what the service refuses or Weir cannot express, and notes what behaves differently.
func (i *importer) checkRule(id string, r rule) {
	i.refuseIf(r.Key == "", id, "key is missing; name the descriptor entry")
	i.refuseIf(r.Key == "settle" || strings.HasPrefix(r.Key, "weir.") || r.Key != strings.TrimSpace(r.Key),
		id, fmt.Sprintf("key %q is reserved by Weir, or has surrounding spaces; rename it here and in Envoy", r.Key))
	i.refuseIf(strings.Contains(r.Key, "*") && r.Value == "", id, fmt.Sprintf(`key %q has a star but no value; add the value that Envoy sends, or "*" for any`, r.Key))
	i.refuseIf(r.Share && !r.wildcard(), id, "share_threshold needs a value with a *; add one or remove the field")
	i.noteUnused(id, r.Rest)
	// Envoy's masked_remote_address holds a network, which Weir too compares as text.
	if _, err := netip.ParsePrefix(r.Value); err == nil && r.Key != "masked_remote_address" {
		i.note(id, "Weir also matches the addresses inside "+r.Value)
	}
	if r.Key == "route" && strings.Contains(r.Value, "/") {
		i.note(id, "Weir also matches other spellings of the route "+r.Value)
	}
	if r.holdsCredential() {
		i.note(id, "the value of "+r.Key+" looks like a credential, and viewers can read conditions; replace this rule with weir override set")
	}
	l := r.Limit
	if l == nil {
		return
	}
	i.noteUnused(id, l.Rest)
	_, hasUnit := l.numbers()
	i.refuseIf(!hasUnit && !l.Unlimited, id, fmt.Sprintf("rate_limit.unit cannot be %q; write second, minute, hour, day, week, month or year", l.Unit))
	i.refuseIf(hasUnit && l.Unlimited, id, "rate_limit.unit contradicts unlimited: true; remove one of the two")
	if l.Requests == nil && !l.Unlimited {
		i.note(id, "requests_per_unit is missing, so the rule denies every request, as it does in the service")
	}
	for _, replaced := range l.Replaces {
		i.refuseIf(replaced.Name == "" || replaced.Name == l.Name, id, "replaces must name another rate_limit")
		i.note(id, "replaces is not supported: the limit named "+replaced.Name+" applies as well")
	}
}

func (i *importer) noteUnused(subject string, rest map[string]yaml.Node) {
	for _, field := range slices.Sorted(maps.Keys(rest)) {
		if value := rest[field]; value.Value == "false" || value.ShortTag() == "!!null" { // generated files spell out every default
			continue
		}
		switch field {
		case "detailed_metric", "value_to_metric", "metadata":
			i.note(subject, field+" has no counterpart and was left out")
		case "quota_mode":
			i.note(subject, "quota_mode is not supported: the rule denies a request even if other descriptors have quota left")
		default:
			i.note(subject, field+" is at the wrong level, where the service ignores it too, and was left out")
		}
	}
}
