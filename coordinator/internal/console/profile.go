package console

import (
	"context"
	"net/url"
	"slices"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/directory"
)

const planAttribute = "plan"

// profile is what a customer's page shows of the directory.
type profile struct {
	// Customer has digests in place of secret values.
	*weirv1.Customer
	// Facts are the fields that are set, except the name, which heads the page.
	Facts    []fact
	Warnings []string
	Keys     []keyRow
	MoreKeys int
	// ByKey says that the customer was looked up by an API key.
	ByKey bool
	// Plans are those that policies name.
	Plans   []string
	Denials denialsView
	Terms   terms
	// Inputs are the values of the forms, and Open names the one that was refused.
	Inputs url.Values
	Open   string
}

type fact struct{ Label, Value string }

func (pg *customerPage) readProfile(ctx context.Context, policies *catalogue, s *subject, keys []keyRow) (*profile, error) {
	stored, err := pg.customerAPI.GetCustomer(ctx, &weirv1.GetCustomerRequest{Id: s.customer.ID})
	if err != nil {
		return nil, err
	}
	p := &profile{Customer: stored.GetCustomer(), Warnings: advised(stored.GetWarnings()), Plans: policies.suggestions[planAttribute]}
	p.Attributes = policies.secrets.Hide(s.customer.Attributes) // also from editors
	p.Terms = termsOf(policies, s.customer, stored.GetStatus())
	for _, f := range directory.Fields {
		if f.IsSet(&s.customer.Details) && f.Name != directory.FieldName {
			p.Facts = append(p.Facts, fact{f.Label, f.Text(&s.customer.Details)})
		}
	}

	p.Inputs = url.Values{}
	p.ByKey = s.byKey && s.key != nil
	if p.ByKey { // as after a leak
		p.Inputs.Set("key", s.key.Hash.String())
	}
	if !policies.secrets.Has(planAttribute) {
		p.Inputs.Set("plan", s.customer.Attributes[planAttribute])
	}
	p.Keys = keys
	p.MoreKeys = max(0, len(s.customer.KeysAt(time.Now()))-len(keys))

	denied, err := pg.denialAPI.ListDenials(ctx, &weirv1.ListDenialsRequest{Customer: s.customer.ID})
	p.Denials = newDenialsView(denied, s.ref, time.Now())
	return p, err
}

func (p *profile) markBlocked(key keyhash.Hash, b *weirv1.Block) {
	if i := slices.IndexFunc(p.Keys, func(row keyRow) bool { return row.Hash == key }); i >= 0 {
		p.Keys[i].Block = b
	}
}
