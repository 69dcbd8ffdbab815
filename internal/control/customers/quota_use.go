package customers

import (
	"context"
	"maps"
	"slices"

	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

// QuotaUse is what a customer has used of a meter in the running period, as of the last usage report.
type QuotaUse struct {
	Meter string
	Used  int64
	// Allowed is the limit in force with the top-ups. It means nothing if the quota is Unlimited.
	Allowed   int64
	Unlimited bool
}

// QuotaUses returns the use of a customer's quotas, by meter. It leaves out those whose key only a
// request determines. status comes from Statuses, and no query of that call is repeated.
func (s *Store) QuotaUses(ctx context.Context, c *directory.Customer, status *Status) (uses []QuotaUse, err error) {
	byMeter := map[string]QuotaUse{}
	for _, p := range status.Policies {
		key, determined := keyOf(p, c)
		if p.Algorithm != quota.Quota || !determined {
			continue
		}
		entries, err := s.currentUsage(ctx, p, c, status.usage)
		if err != nil {
			return nil, err
		}

		// Of several quotas on a meter, the one that decided the latest check counts.
		meter := p.MeterName()
		var record quota.Record
		decided := false
		if running := entries[meter]; len(running) > 0 {
			record = running[0].Record
			decided = running[0].Account.Policy == p.ID
		}
		if _, listed := byMeter[meter]; listed && !decided {
			continue
		}

		if limit, counts := status.index.Limit(p.ID, key); counts {
			allowed := record.Used() + record.Remaining(int64(limit.Capacity))
			byMeter[meter] = QuotaUse{Meter: meter, Used: record.Used(), Allowed: allowed, Unlimited: limit.Numbers.Unlimited}
		}
	}

	for _, meter := range slices.Sorted(maps.Keys(byMeter)) {
		uses = append(uses, byMeter[meter])
	}
	return uses, nil
}
