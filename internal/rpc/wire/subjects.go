package wire

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/subject"
)

// HotSubject converts a subject's traffic, without the attributes.
func HotSubject(t *subject.Traffic) *weirv1.HotSubject {
	return &weirv1.HotSubject{
		Subject: t.Subject.Pairs(), Checks: t.Checks, Denied: t.Denied, ShadowDenied: t.ShadowDenied, Blocked: t.Blocked, Policies: hotPolicies(t.Policies),
	}
}

func hotPolicies(policies []subject.Policy) []*weirv1.HotPolicy {
	messages := make([]*weirv1.HotPolicy, len(policies))
	for i, p := range policies {
		messages[i] = &weirv1.HotPolicy{Id: p.ID, Shadow: p.Shadow, Unlimited: p.Unlimited, Denied: p.Denied}
	}
	return messages
}

// SumSubjects returns one new element for each subject, with the sums of its counts, ordered by subject.
func SumSubjects(subjects []*weirv1.HotSubject) (sums []*weirv1.HotSubject) {
	seen := map[subject.Subject]*weirv1.HotSubject{}
	for _, s := range subjects {
		name := subject.Join(s.GetSubject())
		sum := seen[name]
		if sum == nil {
			seen[name] = proto.CloneOf(s)
			sums = append(sums, seen[name])
			continue
		}
		sum.Checks += s.GetChecks()
		sum.Denied += s.GetDenied()
		sum.ShadowDenied += s.GetShadowDenied()
		sum.Blocked = sum.GetBlocked() || s.GetBlocked()
		var policies []subject.Policy
		for _, p := range slices.Concat(sum.GetPolicies(), s.GetPolicies()) {
			policies = subject.WithPolicy(policies, subject.Policy{ID: p.GetId(), Shadow: p.GetShadow(), Unlimited: p.GetUnlimited(), Denied: p.GetDenied()})
		}
		sum.Policies = hotPolicies(policies)
	}
	slices.SortFunc(sums, func(a, b *weirv1.HotSubject) int { return slices.Compare(a.GetSubject(), b.GetSubject()) })
	return sums
}

// HottestSubjects returns the n busiest subjects, and the n most denied of the others.
func HottestSubjects(subjects []*weirv1.HotSubject, n int) []*weirv1.HotSubject {
	return Hottest(subjects, n, (*weirv1.HotSubject).GetChecks, AnyDenied)
}

// AnyDenied counts a subject's denials, including those of shadows.
func AnyDenied(s *weirv1.HotSubject) int64 { return s.GetDenied() + s.GetShadowDenied() }

// DescribePolicies says what applies to a subject.
func DescribePolicies(s *weirv1.HotSubject) string {
	var words []string
	if s.GetBlocked() {
		words = append(words, "blocked")
	}
	for _, p := range s.GetPolicies() {
		switch {
		case p.GetUnlimited():
			words = append(words, p.GetId()+" (unlimited)")
		case p.GetShadow():
			words = append(words, p.GetId()+" (shadow)")
		default:
			words = append(words, p.GetId())
		}
	}
	return cmp.Or(strings.Join(words, ", "), "-")
}
