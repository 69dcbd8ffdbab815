package reach

import "github.com/weirhq/weir/quota"

// Mistake is a policy that probably denies more customers than its author meant.
type Mistake interface {
	// Problem starts with the policy's id, and says whom it denies.
	Problem() string
	// Remedy names the ways out.
	Remedy() string
	// MayBeMeant reports whether a working set can look the same, such as one of only credits.
	MayBeMeant() bool
}

func warning(m Mistake) string { return m.Problem() + "; " + m.Remedy() }

// Unintended returns the mistakes in a whole set: credits without a plan, plans that miss their credits,
// and limits of 0 for everybody. Other limits of 0 close a plan or a route.
func Unintended(policies []quota.Policy) (found []Mistake) {
	for _, z := range zeroLimits(policies) {
		if !z.selects() || z.holdsCredits() {
			found = append(found, z)
		}
	}
	for _, m := range missedOverflows(policies) {
		found = append(found, m)
	}
	return found
}

// Lint is quota.Lint with the warnings that need the whole set.
func Lint(policies []quota.Policy) []string {
	warnings := quota.Lint(policies)
	for _, m := range Unintended(policies) {
		if z, isZero := m.(zeroLimit); !isZero || !z.linted() {
			warnings = append(warnings, warning(m))
		}
	}
	return append(warnings, billedErrors(policies)...)
}
