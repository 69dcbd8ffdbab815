package breakdown

import (
	"slices"

	"github.com/weirhq/weir/internal/base/secrecy"
	"github.com/weirhq/weir/internal/model/subject"
	"github.com/weirhq/weir/quota"
)

// SecretsOf returns the attributes that a breakdown shows as digests. Unlike in a key, where it may be
// the id that a billing system knows, a credential is secret even under secret: [].
func SecretsOf(policies []quota.Policy) subject.Secrets {
	secrets := subject.SecretsOf(policies)
	for _, name := range AttributesIn(policies, "") {
		if secrecy.InRequest(name) {
			secrets[name] = true
		}
	}
	return secrets
}

// AttributesIn returns the attributes by which policies split a meter, or any meter if it is empty.
func AttributesIn(policies []quota.Policy, meter string) (names []string) {
	set := quota.Set{Policies: policies}
	for i := range policies {
		p := &policies[i]
		if len(p.Breakdown) == 0 {
			continue
		}

		credits := set.Policy(p.Overflow)
		if meter != "" && p.MeterName() != meter && (credits == nil || credits.MeterName() != meter) {
			continue
		}
		for _, name := range p.Breakdown {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}
