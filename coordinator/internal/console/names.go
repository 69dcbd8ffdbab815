package console

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/weirhq/weir/coordinator/internal/customers"
	editing "github.com/weirhq/weir/coordinator/internal/policies"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

// customerLink names a customer without revealing secrets. Link is empty when there is no page to lead to.
type customerLink struct {
	// Key shows the values by which a limit counts.
	Key, Link string
	// Owner is the id of the directory's customer, and Name their name or else that id; see addNames.
	Owner, Name string

	// id and digest are the key's values of customer and apiKey, if it has them.
	id, digest string
}

// newCustomerLink takes a policy's key values as reports show them. The policy is nil if it is gone.
func newCustomerLink(p *quota.Policy, shown []string, link string) *customerLink {
	who := &customerLink{Key: customerName(shown), Link: link}
	if p != nil && len(p.Key) == len(shown) {
		attributes := editing.KeyAttributes(p, shown)
		who.id, who.digest = attributes[directory.CustomerAttribute], attributes[directory.KeyAttribute]
	}
	return who
}

// linker turns the keys in a table into named links to customers.
type linker struct {
	database      *database
	sealer        *sealer
	customerStore *customers.Store
}

// linkKey names the customer who has these key values in a policy.
func (l *linker) linkKey(ctx context.Context, policies *catalogue, policy string, key []string) (*customerLink, error) {
	p := policies.Policy(policy)
	if p == nil || len(p.Key) != len(key) {
		former := policies.keys.Meaning(ctx, policy, len(key))
		return newCustomerLink(&quota.Policy{Key: former.Attributes}, former.Show(key), ""), nil
	}

	attributes := editing.KeyAttributes(p, key)
	ref, err := l.sealer.referenceFor(policies, attributes, p.ID)
	return newCustomerLink(p, policies.Customer(p, attributes), ref.Link("customer")), err
}

func hashed(customer []string) bool { return slices.ContainsFunc(customer, quota.IsDigest) }

// linkAccount is linkKey for the values of a usage record, whose secrets are already hashed.
func (l *linker) linkAccount(ctx context.Context, policies *catalogue, policy, meter string, customer []string) (*customerLink, error) {
	p := policies.Policy(policy)
	if !hashed(customer) && p != nil {
		return l.linkKey(ctx, policies, policy, customer)
	}
	return newCustomerLink(p, customer, link("usage")+"?"+url.Values{"meter": {meter}, "customer": customer}.Encode()), nil
}

// addNames looks customers up in the directory. The keys name them well enough while it is unavailable.
func (l *linker) addNames(ctx context.Context, links []*customerLink) {
	l.database.try(ctx, func(ctx context.Context) error {
		var ids []string
		var digests []keyhash.Hash
		for _, who := range links {
			ids = append(ids, who.id)
			if hash, isKey := keyhash.ParseDigest(who.digest); isKey {
				digests = append(digests, hash)
			}
		}

		keys, err := l.customerStore.NameKeys(ctx, digests)
		if err != nil {
			return err
		}
		for _, key := range keys {
			ids = append(ids, key.Customer)
		}

		known, err := l.customerStore.GetMany(ctx, ids)
		for _, who := range links {
			who.name(known, keys)
		}
		return err
	})
}

// name gives the link its owner, and its API key the name under which they list it.
func (who *customerLink) name(known map[string]directory.Customer, keys map[keyhash.Hash]customers.NamedKey) {
	hash, _ := keyhash.ParseDigest(who.digest)
	key, named := keys[hash]
	who.Owner = cmp.Or(known[who.id].ID, key.Customer)
	who.Name = cmp.Or(known[who.Owner].Name, who.Owner)
	if !named {
		return
	}

	name := key.Hash.String()
	if key.Ended {
		name += " (ended)"
	}
	who.Key = strings.ReplaceAll(who.Key, who.digest, name)
}

// keyBehind returns the API key hash, as a customer's page lists it, for which a stored digest stands.
func keyBehind(c *directory.Customer, digest string) (key keyhash.Hash, has bool) {
	stored, ok := keyhash.ParseDigest(digest)
	if !ok {
		return 0, false
	}

	for _, k := range c.Keys {
		if k.Hash == stored || k.Hash.Rehashed() == stored {
			return k.Hash, true
		}
	}
	return 0, false
}
