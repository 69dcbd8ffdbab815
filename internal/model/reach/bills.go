package reach

import (
	"fmt"

	"github.com/weirhq/weir/quota"
)

// billedErrors warns once for each meter whose overage includes the caller's errors, because a soft quota has the default bill.
func billedErrors(policies []quota.Policy) (warnings []string) {
	warned := map[string]bool{}
	for i := range policies {
		p := &policies[i]
		if !p.Soft || len(p.Bill) > 0 || warned[p.MeterName()] {
			continue
		}

		warned[p.MeterName()] = true
		warnings = append(warnings, fmt.Sprintf("%s: is soft and has no bill, so customers also pay for answers such as 400, 401 and 404. "+
			"Write bill: [2xx, 3xx] in each quota of the meter %s, or add 4xx to keep that", p.ID, p.MeterName()))
	}
	return warnings
}
