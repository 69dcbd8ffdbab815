package console

import (
	"context"
	"maps"

	"github.com/weirhq/weir/coordinator/internal/usage"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/lookup"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/naming"
	"github.com/weirhq/weir/quota"
)

// Gateways send the hash of an API key, and other callers may send the key itself. Limits count the two apart,
// and the directory has only the hash. Nodes remember the values of recent checks, and usage shows their form.

var errUnseenKey = invalid(`checks send this API key unhashed, and Weir no longer has it in that form; look the key up with "Do not hash the key"`)

// keyForm relates the API key of a subject to the checks that carry it.
type keyForm struct {
	// Unseen says that checks send only the unhashed key, which is not known. The subject has its hash.
	Unseen bool
	// Other is "hashed" or "unhashed" if checks send that form, and the subject has the other one.
	Other string
	// OtherLink is empty unless a page can show that form.
	OtherLink string
}

// followChecks gives each subject's API key the form in which checks send it.
func (f *subjectFinder) followChecks(ctx context.Context, policies *catalogue, subjects ...*subject) error {
	if policies.Uses[directory.KeyAttribute] == 0 {
		return nil
	}

	keyed := map[string]*subject{}
	var digests []string
	for _, s := range subjects {
		if sent := s.sent[directory.KeyAttribute]; sent != "" && !keyhash.IsSealed(sent) {
			digests = append(digests, s.sentHash().String())
			keyed[s.sentHash().String()] = s
		}
	}

	// The look reports the nodes that do not answer.
	recent, _ := naming.RecentChecks(f.cluster.answering, f.cluster.fleet.Client)(ctx, digests)
	for digest, s := range keyed {
		forms, unhashed := f.formsOf(ctx, policies, s, recent[digest])
		if err := f.follow(policies, s, forms, unhashed); err != nil {
			return err
		}
	}
	return nil
}

// formsOf joins what the nodes and the ledger know. It also returns the unhashed key, if a node has it.
func (f *subjectFinder) formsOf(ctx context.Context, policies *catalogue, s *subject, recent []naming.Meaning) (forms usage.KeyForms, unhashed string) {
	hash := s.sentHash()
	for _, meaning := range recent {
		switch value := meaning[directory.KeyAttribute]; value {
		case "":
		case hash.Hex():
			forms.Hashed = true
		default:
			forms.Unhashed = true
			unhashed = value
		}
	}

	for _, p := range quotasByKey(policies, s) {
		f.database.try(ctx, func(ctx context.Context) error { // the cards report an outage
			used, err := f.ledger.FormsOfKey(ctx, p, s.matched, hash)
			forms = usage.KeyForms{Hashed: forms.Hashed || used.Hashed, Unhashed: forms.Unhashed || used.Unhashed}
			return err
		})
	}
	return forms, unhashed
}

// quotasByKey returns a quota of each meter that counts by API key, and can have a card on the subject's page.
func quotasByKey(policies *catalogue, s *subject) map[string]*quota.Policy {
	cards, _ := possibleCards(policies, s)
	quotas := map[string]*quota.Policy{}
	for _, k := range cards {
		if k.IsQuota() && k.CountsByKey() {
			quotas[k.Policy.MeterName()] = k.Policy
		}
	}
	return quotas
}

// follow changes a hash into the unhashed key if checks send only that. A key that was given unhashed stays.
func (f *subjectFinder) follow(policies *catalogue, s *subject, forms usage.KeyForms, unhashed string) (err error) {
	hashed := s.sentHash().Hex()
	other := hashed
	switch hasHash := s.sent[directory.KeyAttribute] == hashed; {
	case !hasHash && forms.Hashed:
		s.form.Other = "hashed"
	case !hasHash, !forms.Unhashed:
		return nil
	case forms.Hashed:
		s.form.Other = "unhashed"
		other = unhashed
	case unhashed == "":
		s.form.Unseen = true
		return nil
	default:
		s.sent = withAPIKey(s.sent, unhashed)
		s.matched = lookup.With(s.sent, s.customer)
		s.ref, err = f.sealer.referenceFor(policies, s.sent, s.ref.Policy)
		return err
	}

	if other == "" {
		return nil
	}
	ref, err := f.sealer.referenceFor(policies, withAPIKey(s.sent, other), s.ref.Policy)
	s.form.OtherLink = ref.Link("customer")
	return err
}

func withAPIKey(attributes map[string]string, key string) map[string]string {
	attributes = maps.Clone(attributes)
	attributes[directory.KeyAttribute] = key
	return attributes
}
