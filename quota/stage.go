package quota

import (
	"slices"

	"github.com/weirhq/weir/internal/model/stage"
)

// stage returns the check that charges a policy when a request is checked twice.
// Quotas and units wait for the second check, which is the one that an application settles.
func (p *Policy) stage() string {
	if p.Algorithm == Quota || p.Unit != "" || !slices.Contains(p.Key, ipAttribute) {
		return stage.Plan
	}

	if slices.ContainsFunc(p.Key, needsAuthentication) {
		return stage.Plan
	}
	for attribute := range p.patterns() {
		if needsAuthentication(attribute) {
			return stage.Plan
		}
	}
	return stage.Address
}

func needsAuthentication(attribute string) bool {
	return attribute != ipAttribute && attribute != routeAttribute
}

// inOtherStage reports whether a check leaves a policy to the other check of its request.
func inOtherStage(policyStage string, attributes map[string]string) bool {
	asked := attributes[stage.Attribute]
	return asked != policyStage && (asked == stage.Address || asked == stage.Plan)
}
