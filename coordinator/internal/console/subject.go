package console

import (
	"context"
	"maps"
	"strings"
	"time"

	"github.com/weirhq/weir/coordinator/internal/customers"
	"github.com/weirhq/weir/coordinator/internal/usage"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/lookup"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/naming"
)

// subject is whom a customer page is about.
type subject struct {
	ref reference
	// sent holds the attributes of a request, and matched what a node makes of them.
	sent, matched map[string]string
	// customer is nil unless the directory knows the request.
	customer *directory.Customer
	// missing says why the directory could not be asked.
	missing string
	// key is nil unless a customer has or had the API key in sent.
	key *customers.NamedKey
	// byKey says that the reference names an API key and no customer.
	byKey bool
	form  keyForm
}

// sentHash returns the API key hash of the key in sent, which may be raw, or sealed as in an override.
func (s *subject) sentHash() keyhash.Hash {
	sent := s.sent[directory.KeyAttribute]
	if hash, hashed := keyhash.ParseHex(sent); hashed {
		return hash
	}
	return keyhash.OfStored(sent)
}

// withKeyName replaces the digest that reports have for the subject's API key with the name that its customer lists.
func (s *subject) withKeyName(text string) string {
	if s.key == nil {
		return text
	}
	return strings.ReplaceAll(text, s.key.Hash.Rehashed().String(), s.key.Hash.String())
}

// namesCustomer reports whether a node would look the request up in the directory.
func (s *subject) namesCustomer() bool {
	return s.sent[directory.KeyAttribute] != "" || s.sent[directory.CustomerAttribute] != ""
}

// subjectFinder finds whom a URL refers to.
type subjectFinder struct {
	database      *database
	cluster       *cluster
	sealer        *sealer
	ledger        *usage.Ledger
	names         *naming.Resolver
	customerStore *customers.Store
}

// find reads a reference, and finds its customer in the directory. The result has no attributes after an error.
func (f *subjectFinder) find(ctx context.Context, policies *catalogue, ref reference) (*subject, error) {
	sent, err := f.sealer.attributesOf(ref)
	if err != nil {
		return &subject{ref: ref}, err
	}
	s := &subject{ref: ref, sent: sent, byKey: sent[directory.KeyAttribute] != "" && sent[directory.CustomerAttribute] == ""}
	if s.namesCustomer() {
		s.missing = f.database.try(ctx, func(ctx context.Context) error { return f.identify(ctx, s) })
	}
	s.matched = lookup.With(sent, s.customer)

	// Without a key, a limit per key would show the balance of the requests that have none.
	if s.customer != nil && sent[directory.KeyAttribute] == "" && policies.Uses[directory.KeyAttribute] > 0 {
		if keys := s.customer.KeysAt(time.Now()); len(keys) == 1 {
			s, err = f.withKey(policies, s, keys[0].Hash)
		}
	}
	if err != nil {
		return s, err
	}
	return s, f.followChecks(ctx, policies, s)
}

// withKey returns a customer's subject for another of their API keys.
func (f *subjectFinder) withKey(policies *catalogue, s *subject, key keyhash.Hash) (_ *subject, err error) {
	other := &subject{sent: maps.Clone(s.sent), customer: s.customer, key: &customers.NamedKey{Hash: key, Customer: s.customer.ID}}
	other.sent[directory.CustomerAttribute] = s.customer.ID
	other.sent[directory.KeyAttribute] = key.Hex()
	other.matched = lookup.With(other.sent, s.customer)

	other.ref, err = f.sealer.referenceFor(policies, other.sent, s.ref.Policy)
	return other, err
}

// identify gives a subject their customer, and their API key its name.
func (f *subjectFinder) identify(ctx context.Context, s *subject) (err error) {
	s.customer, err = f.findCustomer(ctx, s.sent)
	if err != nil || s.sent[directory.KeyAttribute] == "" {
		return err
	}

	hash := s.sentHash()
	named, err := f.customerStore.NameKeys(ctx, []keyhash.Hash{hash})
	if key, found := named[hash]; found {
		s.key = &key
	}
	return err
}

// findCustomer returns nil for a stranger.
func (f *subjectFinder) findCustomer(ctx context.Context, sent map[string]string) (*directory.Customer, error) {
	matched, known, err := f.names.Identify(ctx, sent)
	if err != nil || !known {
		return nil, err
	}
	customer, err := f.customerStore.Get(ctx, matched[directory.CustomerAttribute])
	if err != nil {
		return nil, err
	}
	return &customer, nil
}
