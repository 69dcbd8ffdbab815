package node

import (
	"fmt"
	"slices"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/model/subject"
	"github.com/weirhq/weir/regional"
)

// resetWarnings compares the limits of the policies ids before and after their reset.
func resetWarnings(m *weirv1.ResetRequest, ids []string, before, after map[string]*regional.Verdict) (warnings []string) {
	namesSubject := func(attribute string) bool {
		given := m.GetAttributes()[attribute] != "" && !subject.IsRoute(attribute)
		return given || attribute == directory.CustomerAttribute
	}

	unused := 0
	for _, id := range ids {
		was := before[id]
		is := after[id]
		switch {
		case was == nil, is == nil, was.Account != nil && was.Account.Unlimited: // its usage is unknown
		case remaining(was) >= max(int64(was.Capacity), remaining(is)):
			unused++
		case len(m.GetPolicies()) > 0, was.MissingKey != "": // it was asked for, or is listed as missed
		case !slices.ContainsFunc(was.Policy.Key, namesSubject):
			warnings = append(warnings, fmt.Sprintf("policy %s was reset for everybody who shares it; --policy resets only the named ones", id))
		case was.Account != nil:
			warnings = append(warnings, fmt.Sprintf("policy %s is a quota, whose usage in this period is now waived; --policy resets only the named ones", id))
		}
	}

	if unused > 0 && unused == len(ids) {
		return []string{"this node saw no usage to reset; if you expected some, check the attributes with weir denials"}
	}
	return warnings
}
