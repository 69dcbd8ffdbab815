package policystore

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/base/paging"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

// UseNames lets searches find the customers whose id or name has a text. Call it before the store is in use.
func (s *Store) UseNames(named func(ctx context.Context, text string) ([]directory.Customer, error)) {
	s.named = named
}

func (s *Store) customersNamed(ctx context.Context, text string) ([]directory.Customer, error) {
	if s.named == nil {
		return nil, nil
	}
	return s.named(ctx, text)
}

// keyDigests returns the digests of an API key that callers send raw, and that a gateway has hashed.
func keyDigests(key keyhash.Hash) []string { return []string{key.String(), key.Rehashed().String()} }

// WithNamedCustomers extends a person's search to the customers whose id or name has its text, and to the API key that it may be.
func (s *Store) WithNamedCustomers(ctx context.Context, q OverrideQuery) (OverrideQuery, error) {
	q.Search = strings.TrimSpace(q.Search)
	if q.Search == "" {
		return q, nil
	}

	q.OrDigests = keyDigests(keyhash.Of(directory.BareKey(q.Search)))
	customers, err := s.customersNamed(ctx, q.Search)
	for _, c := range customers {
		q.OrDigests = append(q.OrDigests, keyhash.Digest(c.ID))
		for _, key := range c.Keys {
			q.OrDigests = append(q.OrDigests, keyDigests(key.Hash)...)
		}
	}
	return q, err
}

// SearchAudit is Audit for a person. Without a Key, the Subject may have another letter case, and may be a customer's
// id or name, a digest, or NAME=VALUE. It then also finds the overrides, top-ups, resets and blocks of that subject.
func (s *Store) SearchAudit(ctx context.Context, q AuditQuery) (entries []AuditEntry, more bool, err error) {
	q.Actor = strings.TrimSpace(q.Actor)
	q.Subject = strings.TrimSpace(q.Subject)
	if q.Subject != "" && len(q.Key) == 0 {
		if err := s.addMeanings(ctx, &q); err != nil {
			return nil, false, err
		}
	}
	return s.Audit(ctx, q)
}

// addMeanings adds what a query's subject may stand for.
func (s *Store) addMeanings(ctx context.Context, q *AuditQuery) error {
	set, err := s.Newest(ctx)
	if err != nil {
		return err
	}
	isExact, err := s.addText(ctx, q, set, q.Subject)

	name, value, isPair := strings.Cut(q.Subject, "=")
	switch {
	case err != nil, isExact, !isPair, value == "":
	case strings.EqualFold(name, directory.CustomerAttribute):
		_, err = s.addText(ctx, q, quota.Set{}, value)
	default: // entries have no names, and may hold the value as a digest
		hashed := keyDigests(keyhash.Of(value))
		q.OrValues = slices.Concat(q.OrValues, []string{value}, hashed, digestsLike(value), digestsLike(keyhash.Prefix+value))
	}
	return err
}

// addText adds the policies and customers that a text may name. An exact id stands for no other spelling.
func (s *Store) addText(ctx context.Context, q *AuditQuery, set quota.Set, text string) (isExact bool, err error) {
	customers, err := s.customersNamed(ctx, text)
	if err != nil {
		return false, err
	}

	exact := slices.IndexFunc(customers, func(c directory.Customer) bool { return c.ID == text })
	switch {
	case exact >= 0:
		return true, s.addCustomer(ctx, q, customers[exact])
	case set.Policy(text) != nil:
		return true, nil
	}

	q.OrValues = append(q.OrValues, digestsLike(text)...)
	for i := range set.Policies {
		if id := set.Policies[i].ID; strings.EqualFold(id, text) {
			q.OrSubjects = append(q.OrSubjects, id)
		}
	}

	customers = slices.DeleteFunc(customers, func(c directory.Customer) bool {
		return !strings.EqualFold(c.ID, text) && !strings.EqualFold(c.Name, text)
	})
	// The directory may not know the customer, or no longer.
	for _, id := range slices.Compact([]string{text, strings.ToLower(text)}) {
		customers = append(customers, directory.Customer{ID: id})
	}
	for _, c := range customers {
		if err := s.addCustomer(ctx, q, c); err != nil {
			return false, err
		}
	}
	return false, nil
}

// digestsLike returns the forms in which entries can hold a digest, which may be an API key hash. Other texts have none.
func digestsLike(text string) []string {
	if hash, isDigest := keyhash.ParseDigest(text); isDigest {
		return keyDigests(hash)
	}
	return nil
}

// addCustomer adds a customer's id and API keys to a query. Their latest entries name the keys that have ended.
func (s *Store) addCustomer(ctx context.Context, q *AuditQuery, c directory.Customer) error {
	q.OrSubjects = append(q.OrSubjects, c.ID)
	q.OrValues = append(q.OrValues, c.ID, keyhash.Digest(c.ID))
	for _, key := range c.Keys {
		q.OrValues = append(q.OrValues, keyDigests(key.Hash)...)
	}

	changes, err := s.rows.AuditEntries(ctx, AuditQuery{Kinds: []string{AuditCustomer}, Subject: c.ID, Limit: paging.Max})
	for _, e := range changes {
		var before struct {
			Keys map[keyhash.Hash]string `json:"keys"`
		}
		_ = json.Unmarshal(e.Before, &before) // not every entry has an earlier state
		for key := range before.Keys {
			q.OrValues = append(q.OrValues, keyDigests(key)...)
		}
	}
	return err
}
