package observe

import "github.com/weirhq/weir/quota"

// Verdict is the decision of one limit.
type Verdict struct {
	*quota.Limit
	Allowed bool
	Source  string
	// Attributes that the limit matched.
	Attributes map[string]string
}

// denies reports whether the verdict counts as a denial of a check. That of a shadow policy counts only
// if the check was admitted, since enforcing the policy would add no other denial.
func (v *Verdict) denies(admitted bool) bool { return !v.Allowed && (admitted || !v.Policy.Shadow) }
