package doctor

import (
	"context"
	"fmt"

	"github.com/weirhq/weir/internal/model/block"
	"github.com/weirhq/weir/internal/model/subject"
	"github.com/weirhq/weir/quota"
)

// SharedAddresses reports the limits by address that seem to count a proxy in place of its clients.
func SharedAddresses(shared func() map[string]string, index func() *quota.Index) Check {
	return func(context.Context) (all Findings) {
		for id, address := range shared() {
			set := index().Set()
			if p := set.Policy(id); p == nil || p.Shadow {
				continue
			}
			shown := subject.SecretsOf(set.Policies).Hide(subject.Subject(subject.Pair(block.AddressAttribute, address)))

			var f Findings
			f.notice("shared-address", fmt.Sprintf("policy %s keeps denying, and nearly all of its checks have one private address, %q", id, shown),
				"if that is a load balancer or proxy, all its clients share one limit, and a block would deny them all; "+
					"list it in --trusted-proxies, or in the trusted proxies of the middleware; see docs/runbook.md#weirsharedaddress")
			all = append(all, f.concerning(id)...)
		}
		return all
	}
}
