package reach

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weirhq/weir/quota"
)

// CheckStandalone refuses the lifetime quotas by address that do not say how they count IPv6. Without a
// coordinator, nothing records whether their balances are stored by address or by network.
func CheckStandalone(policies []quota.Policy) error {
	var problems []error
	for i := range policies {
		if p := &policies[i]; p.Period == quota.PeriodLifetime && p.IPv6Prefix == 0 && slices.Contains(p.Key, "ip") {
			problems = append(problems, fmt.Errorf("%w: %s.ipv6Prefix: is missing, and a lifetime quota by ip needs it on a node without a coordinator.\n"+
				"Write 64 to count each IPv6 client once, as a coordinator does for a quota that was created with 0.12.0 or later.\n"+
				"Write 128 to keep the balances that were counted by address. Each address of a /64 then has its own allowance", quota.ErrInvalid, p.ID))
		}
	}
	return errors.Join(problems...)
}
