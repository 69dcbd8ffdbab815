package proxy

import (
	"errors"
	"fmt"
	"strings"

	"github.com/weirhq/weir/quota"
)

// matchRoutes returns a test of a check's route. It uses the matcher of policies, with
// ignoreRouteCase, so that no spelling of a path escapes a pattern.
func matchRoutes(patterns []string) (func(attributes map[string]string) bool, error) {
	var set quota.Set
	for i, pattern := range patterns {
		pattern = strings.TrimSpace(pattern)
		if !strings.ContainsAny(pattern, "/*") {
			return nil, fmt.Errorf(`%q is no route; write "POST /login", "/admin/*", or "*" for all`, pattern)
		}

		policies, err := quota.Parse(fmt.Appendf(nil,
			`[{ id: route-%d, match: { route: %q }, ignoreRouteCase: true, key: ip, limit: 1/s, onStoreFailure: closed }]`, i, pattern))
		if err != nil {
			return nil, err
		}
		for _, warning := range quota.Lint(policies) {
			if _, fault, _ := strings.Cut(warning, ": "); strings.Contains(fault, "never matches") || strings.Contains(fault, "taken literally") {
				return nil, errors.New(fault)
			}
		}
		set.Policies = append(set.Policies, policies...)
	}

	index := quota.NewIndex(set, nil)
	return func(attributes map[string]string) bool { return len(index.Resolve(attributes)) > 0 }, nil
}
