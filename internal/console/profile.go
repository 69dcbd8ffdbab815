package console

import (
	"context"
	"maps"
	"net/url"
	"slices"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/directory"
)

const (
	planAttribute = "plan"
	maxShownKeys  = 20
)

// profile is what a customer's page shows of the directory.
type profile struct {
	// Customer has digests in place of secret values.
	*weirv1.Customer
	// Facts are the fields that are set, except the name, which heads the page.
	Facts    []fact
	Warnings []string
	Keys     []keyRow
	MoreKeys int
	// Plans are those that policies name.
	Plans   []string
	Denials denialsView
	Terms   terms
	// Inputs are the values of the forms, and Open names the one that was refused.
	Inputs url.Values
	Open   string
}

type fact struct{ Label, Value string }

type keyRow struct {
	directory.Key
	// Link leads to the limits of this key. It is empty when no policy uses keys, or when the page shows them.
	Link  string
	Shown bool
	// Block is nil unless the key itself is blocked.
	Block *weirv1.Block
}

func (pg *customerPage) readProfile(ctx context.Context, policies *catalogue, s *subject) (*profile, error) {
	stored, err := pg.customerAPI.GetCustomer(ctx, &weirv1.GetCustomerRequest{Id: s.customer.ID})
	if err != nil {
		return nil, err
	}
	p := &profile{Customer: stored.GetCustomer(), Warnings: stored.GetWarnings(), Plans: policies.suggestions[planAttribute]}
	p.Attributes = policies.secrets.Hide(s.customer.Attributes) // also from editors
	p.Terms = termsOf(policies, s.customer, stored.GetStatus())
	for _, f := range directory.Fields {
		if f.IsSet(&s.customer.Details) && f.Name != directory.FieldName {
			p.Facts = append(p.Facts, fact{f.Label, f.Text(&s.customer.Details)})
		}
	}
	p.Inputs = url.Values{"for": {"1h"}}
	if !policies.secrets.Has(planAttribute) {
		p.Inputs.Set("plan", s.customer.Attributes[planAttribute])
	}
	keys := s.customer.KeysAt(time.Now())
	slices.Reverse(keys)
	p.MoreKeys = max(0, len(keys)-maxShownKeys)
	for _, key := range keys[:len(keys)-p.MoreKeys] {
		row, err := pg.keyRow(policies, s, key)
		if err != nil {
			return nil, err
		}
		p.Keys = append(p.Keys, row)
	}
	denied, err := pg.denialAPI.ListDenials(ctx, &weirv1.ListDenialsRequest{Customer: s.customer.ID})
	p.Denials = newDenialsView(denied, s.ref, time.Now())
	return p, err
}

func (pg *customerPage) keyRow(policies *catalogue, s *subject, key directory.Key) (keyRow, error) {
	row, sent := keyRow{Key: key}, s.sent[directory.KeyAttribute]
	if policies.Uses[directory.KeyAttribute] == 0 {
		return row, nil
	}
	if row.Shown = sent == key.Hash.Hex() || keyhash.Of(sent) == key.Hash; row.Shown {
		return row, nil
	}
	attributes := maps.Clone(s.sent)
	attributes[directory.KeyAttribute] = key.Hash.Hex()
	ref, err := pg.sealer.referenceFor(policies, attributes, s.ref.Policy)
	row.Link = ref.Link("customer")
	return row, err
}

func (p *profile) markBlocked(key keyhash.Hash, b *weirv1.Block) {
	if i := slices.IndexFunc(p.Keys, func(row keyRow) bool { return row.Hash == key }); i >= 0 {
		p.Keys[i].Block = b
	}
}
