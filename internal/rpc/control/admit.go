package control

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// unsupported returns the ids of the policies that a node with these features does not enforce in full.
func unsupported(policies []quota.Policy, supported string) (ids []string) {
	for i := range policies {
		if len(wire.MissingFeatures(&policies[i], supported)) > 0 {
			ids = append(ids, policies[i].ID)
		}
	}
	return ids
}

// admit refuses a policy that a live member does not support. Coordinators count
// too: an old one would drop the fields it does not know.
func (p Policies) admit(policy *quota.Policy) error {
	if p.Members == nil || len(policy.Features()) == 0 {
		return nil
	}
	if err := Require(p.Members(), policy.Features()...); err != nil {
		return connect.NewError(connect.CodeFailedPrecondition, fmt.Errorf("policy %s %w", policy.ID, err))
	}
	return nil
}

// Require returns a wire.ErrOutdated that names the members which lack one of the features, if any do.
func Require(members []regional.Member, features ...string) error {
	var lacking []string
	for _, m := range members {
		if m.Features == wire.Features() {
			continue
		}
		if missing := slices.DeleteFunc(slices.Clone(features), func(f string) bool { return wire.Supports(m.Features, f) }); len(missing) > 0 {
			lacking = append(lacking, describeMember(m)+" lacks "+strings.Join(missing, ", "))
		}
	}
	if len(lacking) == 0 {
		return nil
	}
	slices.Sort(lacking)
	if more := len(lacking) - 5; more > 0 {
		lacking = append(lacking[:5], fmt.Sprintf("and %d more", more))
	}
	return fmt.Errorf("%w: %s; upgrade first", wire.ErrOutdated, strings.Join(lacking, "; "))
}

func describeMember(m regional.Member) string {
	kind := "node"
	if m.Region == "" {
		kind = "coordinator"
	}
	return fmt.Sprintf("%s %s (version %s)", kind, m.Name, cmp.Or(m.Version, "unknown"))
}
