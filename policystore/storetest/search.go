package storetest

import (
	"strings"
	"testing"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

func findOverrides(t *testing.T, rows policystore.Backend) {
	s := policystore.New(rows)
	apply(t, s, policystore.Change{Policies: []quota.Policy{policy("a", 1), policy("b", 1)}})
	all := []string{"a acme 100%", "a acme ann", "a acme bob", "a acme2 ann", "b acme anna", "b zoë _Ärzte"}
	for _, line := range all {
		words := strings.Fields(line)
		equal(t, s.SetOverride(t.Context(), quota.Override{Policy: words[0], Key: words[1:], Numbers: numbers(1)}), nil)
	}
	find := func(q policystore.OverrideQuery) (lines []string) {
		for q.Limit = 2; ; {
			list, more, err := s.FindOverrides(t.Context(), q)
			equal(t, err, nil)
			for _, o := range list {
				lines, q.After = append(lines, o.Policy+" "+strings.Join(o.Key, " ")), o
			}
			if !more {
				return lines
			}
		}
	}
	equal(t, find(policystore.OverrideQuery{}), all)
	equal(t, find(policystore.OverrideQuery{Policy: "a", Key: []string{"acme"}}), all[:3])
	equal(t, find(policystore.OverrideQuery{Key: []string{"acme", "ann"}}), all[1:2])
	equal(t, find(policystore.OverrideQuery{Search: "nn"}), []string{all[1], all[3], all[4]})
	equal(t, find(policystore.OverrideQuery{Search: "BO"}), all[2:3])
	equal(t, find(policystore.OverrideQuery{Search: "Acme Two", OrDigests: []string{keyhash.Digest("acme2")}}), all[3:4])
	equal(t, find(policystore.OverrideQuery{Search: "%"}), all[:1])
	equal(t, find(policystore.OverrideQuery{Search: "ë"}), all[5:])
	equal(t, find(policystore.OverrideQuery{Search: "Ärz"}), all[5:])
	equal(t, find(policystore.OverrideQuery{Policy: "b", Search: "bob"}), []string(nil))
}
