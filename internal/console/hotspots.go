package console

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/rpc/control"
)

const hotRows = 10

// ranking is a table of hot keys.
type ranking struct {
	Rows []hotRow
	// Seconds that were sampled; 0 until the first sample ends.
	Seconds int
	Empty   string
}

type hotRow struct {
	*weirv1.HotSpot
	Link string
	// Widths of the bar's two parts, in percent.
	ChecksWidth, DeniedWidth float64
}

func referenceTo(s *weirv1.HotSpot) reference {
	return reference{s.GetAttributes(), s.GetSealed(), s.GetPolicy()}
}

func newRanking(spots []*weirv1.HotSpot, seconds int, empty string) ranking {
	r := ranking{Seconds: seconds, Empty: empty}
	var most int64
	for _, s := range spots {
		most = max(most, s.GetChecks())
	}
	for _, s := range spots {
		r.Rows = append(r.Rows, hotRow{s, referenceTo(s).Link("customer"), percentOf(s.GetChecks(), most), percentOf(s.GetDenied(), most)})
	}
	return r
}

type hotSpotsView struct {
	Denied, Busiest ranking
	MissingNodes    map[string]string
	Quotas          []quotaRow
	QuotasRead      bool
	MissingQuotas   string
}

type quotaRow struct {
	*weirv1.UsageEntry
	Who customerLink
}

// customerLink names a customer without revealing secrets. Link is empty when there is no page to lead to.
type customerLink struct{ Name, Link string }

// linkKey names the customer who has these key values in a policy.
func (c *Console) linkKey(policies *catalogue, policy string, key []string) (customerLink, error) {
	p := policies.Policy(policy)
	if p == nil || len(p.Key) != len(key) { // it is no longer known which values are secret
		return customerLink{Name: "(key of an earlier policy)"}, nil
	}
	attributes := keyAttributes(p, key)
	public, sealed, err := policies.Seal(c.Guard.Secrets, attributes)
	return customerLink{customerName(policies.Customer(p, attributes)), reference{public, sealed, p.ID}.Link("customer")}, err
}

func hashed(customer []string) bool {
	return slices.ContainsFunc(customer, func(value string) bool { return strings.HasPrefix(value, "sha256:") })
}

// linkAccount is linkKey for the values of a usage record, whose secrets are already hashed.
func (c *Console) linkAccount(policies *catalogue, policy, meter string, customer []string) (customerLink, error) {
	if !hashed(customer) && policies.Policy(policy) != nil {
		return c.linkKey(policies, policy, customer)
	}
	return customerLink{customerName(customer), link("usage") + "?" + url.Values{"meter": {meter}, "customer": customer}.Encode()}, nil
}

func (c *Console) hotSpots(ctx context.Context, w http.ResponseWriter, r *request) error {
	keys, span, missing := c.monitor.hotKeys()
	enforced := slices.DeleteFunc(slices.Clone(keys), (*weirv1.HotSpot).GetShadow)
	v := hotSpotsView{
		Denied:       newRanking(control.MostDenied(enforced, hotRows), int(span.Seconds()), "Nobody was denied."),
		Busiest:      newRanking(control.Busiest(keys, hotRows), int(span.Seconds()), "No check matched a policy."),
		MissingNodes: missing,
	}
	policies := c.database.catalogue(ctx)
	if ranked := c.nearestQuota(ctx); ranked != nil {
		v.QuotasRead, v.MissingQuotas = true, ranked.missing
		for _, e := range ranked.entries {
			who, err := c.linkAccount(policies, e.GetPolicy(), e.GetMeter(), e.GetCustomer())
			if err != nil {
				return err
			}
			v.Quotas = append(v.Quotas, quotaRow{e, who})
		}
	}
	c.render(w, r, page{template: "hot-spots", Title: "Hot spots", Section: "Hot spots", live: true, View: v})
	return nil
}
