package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/background"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

const (
	maxCards     = 50
	maxRelated   = 10
	usagePeriods = 13
)

type customerView struct {
	Form     lookupForm
	Ref      reference
	Searched bool
	Problem  string
	outlook
	DeniedBy []string
	Cards    []*card
	Omitted  int
	// Related policies count by the given attributes, and have conditions on others.
	Related []*quota.Policy
	// Needed names the attributes without which a related policy may deny unseen.
	Needed []string
}

// RecentlyDenied reveals a customer who spends tokens as fast as they refill, and so passes some looks.
func (v customerView) RecentlyDenied() bool {
	return slices.ContainsFunc(v.Cards, func(k *card) bool { return k.Recent != nil && !k.Recent.GetShadow() })
}

func (c *Console) customer(ctx context.Context, w http.ResponseWriter, r *request) error {
	v, err := c.customerView(ctx, referenceIn(r.URL.Query()))
	c.renderCustomer(w, r, v, err)
	return nil
}

func (c *Console) renderCustomer(w http.ResponseWriter, r *request, v customerView, problem error) {
	p := page{template: "customer", Title: "Customer", Section: "Customer", live: v.Searched}
	p.status, v.Problem = explain(problem)
	p.View = v
	c.render(w, r, p)
}

func (c *Console) customerView(ctx context.Context, ref reference) (customerView, error) {
	policies := c.database.catalogue(ctx)
	attributes, err := c.attributesOf(ref)
	v := customerView{Form: newLookupForm(policies, ref, attributes), Ref: ref}
	if err != nil || len(attributes) == 0 && ref.Policy == "" {
		return v, err
	}
	v.Searched = true
	look, cards := &weirv1.LookUpRequest{Attributes: attributes}, map[string]*card{}
	for _, limit := range policies.index.Resolve(attributes) {
		if limit.MissingKey == "" || limit.Policy.OnMissingKey != quota.MissingSkip {
			cards[limit.Policy.ID] = &card{Policy: limit.Policy, Matches: true}
		}
	}
	if p := policies.Policy(ref.Policy); p != nil && cards[p.ID] == nil && lacks(p, attributes) == "" {
		cards[p.ID], look.Policy = &card{Policy: p}, p.ID
	}
	v.outlook = c.look(ctx, look)
	for _, d := range v.decisions {
		if p := policies.Policy(d.GetPolicy()); p != nil {
			// An override can limit a key of a policy that is unlimited.
			cards[p.ID] = cmp.Or(cards[p.ID], &card{Policy: p, Matches: true})
			cards[p.ID].Decision = d
		}
	}
	for i := range policies.Policies {
		p := &policies.Policies[i]
		if k := cards[p.ID]; k != nil && k.Denies() {
			v.Cards, v.DeniedBy = slices.Insert(v.Cards, len(v.DeniedBy), k), append(v.DeniedBy, p.ID)
		} else if k != nil {
			v.Cards = append(v.Cards, k)
		}
	}
	addRelated(&v, policies.index, attributes, cards)
	v.Cards, v.Omitted = v.Cards[:min(maxCards, len(v.Cards))], max(0, len(v.Cards)-maxCards)
	c.completeCards(ctx, v.Cards, policies, attributes)
	return v, nil
}

// completeCards adds what the monitor and the database know.
func (c *Console) completeCards(ctx context.Context, cards []*card, policies *catalogue, attributes map[string]string) {
	hot, _, _ := c.monitor.hotKeys()
	background.Parallel(cards, func(_ int, k *card) {
		k.Customer, k.Lacks = policies.Customer(k.Policy, attributes), lacks(k.Policy, attributes)
		for _, spot := range hot {
			if spot.GetDenied() > 0 && spot.GetPolicy() == k.Policy.ID && slices.Equal(spot.GetCustomer(), k.Customer) {
				k.Recent = spot
			}
		}
		k.Missing = c.database.try(ctx, func(ctx context.Context) error { return c.readStored(ctx, k, attributes) })
		k.Inputs = defaultInputs(k)
	})
}

// lacks returns the first key attribute without a value, if any.
func lacks(p *quota.Policy, attributes map[string]string) string {
	if i := slices.Index(keyValues(p, attributes), ""); i >= 0 {
		return p.Key[i]
	}
	return ""
}

func keyValues(p *quota.Policy, attributes map[string]string) []string {
	values := make([]string, len(p.Key))
	for i, name := range p.Key {
		values[i] = attributes[name]
	}
	return values
}

func keyAttributes(p *quota.Policy, values []string) map[string]string {
	attributes := map[string]string{}
	for i := range min(len(p.Key), len(values)) {
		attributes[p.Key[i]] = values[i]
	}
	return attributes
}

// addRelated lists the policies without a card that could match with further attributes.
func addRelated(v *customerView, index *quota.Index, attributes map[string]string, cards map[string]*card) {
	for p, missing := range index.Unchecked(attributes) {
		if cards[p.ID] != nil {
			continue
		}
		if len(v.Related) < maxRelated {
			v.Related = append(v.Related, p)
		}
		for _, name := range missing {
			if !p.Shadow && len(v.Needed) < maxRelated && !slices.Contains(v.Needed, name) {
				v.Needed = append(v.Needed, name)
			}
		}
	}
}

// readStored adds the override and the usage to a card.
func (c *Console) readStored(ctx context.Context, k *card, attributes map[string]string) (err error) {
	if k.Override, err = c.findOverride(ctx, k.Policy, keyValues(k.Policy, attributes)); err != nil {
		return err
	}
	stored := k.Policy
	if k.Override != nil {
		k.Afterwards = overridden(stored, k.Override.Standing)
	}
	if k.Policy = overridden(stored, k.Override); !k.IsQuota() {
		return nil
	}
	if k.NextCalendar, err = c.Policies.Store.PendingCalendar(ctx, stored, keyValues(stored, attributes)); err != nil {
		return err
	}
	k.Usage, err = c.usage(ctx, k.Policy.MeterName(), k.Policy.Customer(attributes))
	return err
}

// findOverride returns nil when the key has none.
func (c *Console) findOverride(ctx context.Context, p *quota.Policy, key []string) (*quota.Override, error) {
	found, _, err := c.Policies.Store.FindOverrides(ctx, policystore.OverrideQuery{Policy: p.ID, Key: key, Limit: 1})
	if len(found) == 0 || !slices.Equal(found[0].Key, key) {
		return nil, err
	}
	return &found[0], err
}

// overridden returns the policy as nodes apply it: they skip an override that does not suit it.
func overridden(p *quota.Policy, o *quota.Override) *quota.Policy {
	if o != nil && o.Numbers != nil {
		if changed, err := p.With(*o.Numbers); err == nil {
			return &changed
		}
	}
	return p
}

func (c *Console) usage(ctx context.Context, meter string, customer []string) ([]*weirv1.UsageEntry, error) {
	a, err := c.Usage.GetUsage(ctx, &weirv1.GetUsageRequest{Meter: meter, Customer: customer, PageSize: usagePeriods})
	return a.GetEntries(), err
}

// usageOfDigest shows a customer whom the database knows only by a digest.
// Their limits can be found only while a sample holds the key itself.
func (c *Console) usageOfDigest(ctx context.Context, w http.ResponseWriter, r *request) error {
	k := &card{Customer: r.Form["customer"]}
	policies := c.database.catalogue(ctx)
	hot, _, _ := c.monitor.hotKeys()
	for _, spot := range hot {
		if p := policies.Policy(spot.GetPolicy()); p != nil && p.MeterName() == r.Form.Get("meter") && slices.Equal(spot.GetCustomer(), k.Customer) {
			if _, err := c.attributesOf(referenceTo(spot)); err == nil {
				redirect(w, referenceTo(spot).Link("customer"))
				return nil
			}
		}
	}
	k.Missing = c.database.try(ctx, func(ctx context.Context) (err error) {
		k.Usage, err = c.usage(ctx, r.Form.Get("meter"), k.Customer)
		return err
	})
	c.render(w, r, page{template: "usage", Title: "Customer", Section: "Customer", View: k})
	return nil
}
