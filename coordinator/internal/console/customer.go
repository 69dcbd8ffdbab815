package console

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/weirhq/weir/coordinator/internal/customers"
	"github.com/weirhq/weir/coordinator/internal/handlers"
	editing "github.com/weirhq/weir/coordinator/internal/policies"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/base/paging"
	"github.com/weirhq/weir/internal/model/directory"
	subjects "github.com/weirhq/weir/internal/model/subject"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

const maxCards = wire.MaxFurtherPolicies

type customerView struct {
	Form     lookupForm
	Ref      reference
	Searched bool
	Problem  string
	Warnings []string
	verdict
	// Keys are the newest API keys of the directory's customer, and key is the one that the verdict is about, or 0.
	Keys []keyRow
	key  keyhash.Hash
	// EndedKey is nil unless a stranger's API key was a customer's.
	EndedKey *customers.NamedKey
	// Needed names the attributes without which a policy may deny unseen.
	Needed []string
	// Profile is nil unless the directory knows the customer. Stranger says that it has others.
	Profile  *profile
	Stranger bool
	// Meant is the id of the customer from whom a stranger's differs only in letter case, if any.
	Meant  string
	Blocks []namedBlock
	// MissingDirectory says why the profile and the blocks are unknown.
	MissingDirectory string
	OtherUsage       []otherAccount
	// Minutes is nil for a customer of the directory, unless one of their days is open.
	Minutes *minutesView
	// BlockLink offers to block a stranger by the attributes that their limits count.
	BlockLink string
}

// namedBlock has the Name by which the page lists the blocked value.
type namedBlock struct {
	*weirv1.Block
	Name string
}

// RecentlyDenied reveals a customer who spends tokens as fast as they refill, and so passes some looks.
func (v customerView) RecentlyDenied() bool {
	return slices.ContainsFunc(v.Cards, func(k *card) bool { return k.Recent != nil && !k.Recent.GetShadow() && !k.Excluded })
}

// Enforced reports whether any policy can match that is not a shadow.
func (v customerView) Enforced() bool {
	return slices.ContainsFunc(v.Cards, func(k *card) bool { return (k.Matches || k.Conditional) && !k.Policy.Shadow })
}

// Metered reports whether the page has a quota, and so usage by day.
func (v customerView) Metered() bool { return slices.ContainsFunc(v.Cards, (*card).IsQuota) }

// Billed returns a card for each meter whose running period a change of plan would bill anew.
func (v customerView) Billed() (cards []*card) {
	for _, k := range v.Cards {
		sameMeter := func(other *card) bool { return other.Policy.MeterName() == k.Policy.MeterName() }
		if k.hasPeriods() && !k.Excluded && k.Counted() > 0 && !slices.ContainsFunc(cards, sameMeter) {
			cards = append(cards, k)
		}
	}
	return cards
}

// NamesBills reports whether the warnings send the user to the bills to review.
func (v customerView) NamesBills() bool {
	return slices.ContainsFunc(v.Warnings, func(warning string) bool { return strings.Contains(warning, billsPage) })
}

// customerPage shows one customer's limits, profile and denials. Its forms go to lookupPage, limitActions and profileActions.
type customerPage struct {
	layout        *layout
	database      *database
	monitor       *monitor
	cluster       *cluster
	sealer        *sealer
	subjectFinder *subjectFinder
	denialReader  *denialReader
	policyAPI     handlers.Policies
	customerAPI   handlers.Customers
	usageAPI      handlers.Usage
	blockAPI      handlers.Blocks
	denialAPI     handlers.Denials
}

func (pg *customerPage) show(ctx context.Context, w http.ResponseWriter, r *request) error {
	v, err := pg.view(ctx, referenceIn(r.URL.Query()))
	if err == nil && v.Searched {
		v.Minutes, err = pg.readMinutes(ctx, r, &v)
	}
	pg.render(w, r, v, err)
	return nil
}

func (pg *customerPage) render(w http.ResponseWriter, r *request, v customerView, problem error) {
	p := page{template: "customer", Title: "Customer", Section: "Customers", live: v.Searched}
	if v.Profile != nil {
		p.Title = cmp.Or(v.Profile.GetName(), v.Profile.GetId())
	}
	for _, k := range v.Cards {
		k.user = r.user
	}
	p.status, v.Problem = explain(problem)
	p.View = v
	pg.layout.render(w, r, p)
}

func (pg *customerPage) view(ctx context.Context, ref reference) (customerView, error) {
	policies := pg.database.catalogue(ctx)
	s, err := pg.subjectFinder.find(ctx, policies, ref)
	v := customerView{Form: newLookupForm(policies, s), Ref: s.ref, MissingDirectory: s.missing}
	if err != nil || len(s.sent) == 0 && ref.Policy == "" {
		return v, err
	}
	v.Searched = true

	s, v.Keys, err = pg.judgeKeys(ctx, policies, s)
	if err != nil {
		return v, err
	}
	v.Ref = s.ref
	v.verdict = pg.look(ctx, policies, s)
	if s.key != nil {
		v.key = s.key.Hash
	}

	pg.completeCards(ctx, v.Cards, policies, s)
	if s.customer != nil {
		offerPeriodEnds(v.Cards)
	}
	v.Needed = neededAttributes(policies, s.matched, v.all)
	v.BlockLink = blockLink(pg.cluster.health().withoutProxies(blockablePairs(s, v.Cards)))
	if missing := pg.database.try(ctx, func(ctx context.Context) error { return pg.readDirectory(ctx, &v, policies, s) }); s.namesCustomer() {
		v.MissingDirectory = cmp.Or(v.MissingDirectory, missing)
	}
	return v, nil
}

// readDirectory adds the other usage, the profile and the blocks.
func (pg *customerPage) readDirectory(ctx context.Context, v *customerView, policies *catalogue, s *subject) (err error) {
	if s.namesCustomer() {
		v.OtherUsage, err = pg.readOtherUsage(ctx, s, v.Cards)
		if err != nil {
			return err
		}
	}

	blocked := s.sent
	if s.customer != nil {
		v.Profile, err = pg.readProfile(ctx, policies, s, v.Keys)
		if err != nil {
			return err
		}
		blocked = maps.Clone(s.matched)
		delete(blocked, directory.KeyAttribute) // selects the blocks on all of the customer's keys
	} else if s.namesCustomer() && s.missing == "" {
		if err := pg.readStranger(ctx, v, s); err != nil {
			return err
		}
	}
	if len(blocked) == 0 {
		return nil
	}
	list, err := pg.blockAPI.ListBlocks(ctx, &weirv1.ListBlocksRequest{Attributes: blocked, Limit: paging.Max})
	for _, b := range list.GetBlocks() {
		addBlock(v, b, s)
	}
	return err
}

// readStranger adds what the directory has in place of a subject whom it does not know.
func (pg *customerPage) readStranger(ctx context.Context, v *customerView, s *subject) error {
	if s.key != nil && s.key.Ended {
		v.EndedKey = s.key
	}

	others, err := pg.customerAPI.Store.Search(ctx, directory.Query{Limit: 1})
	if err != nil {
		return err
	}
	v.Stranger = others.Total > 0

	id := s.sent[directory.CustomerAttribute]
	lower := strings.ToLower(id)
	upper := strings.ToUpper(id)
	found, err := pg.customerAPI.Store.GetMany(ctx, []string{lower, upper})
	if meant := cmp.Or(found[lower].ID, found[upper].ID); meant != id {
		v.Meant = meant
	}
	return err
}

// addBlock lists a block, and marks the key that it is on.
func addBlock(v *customerView, b *weirv1.Block, s *subject) {
	named := namedBlock{b, s.withKeyName(b.GetValue())}
	if s.customer != nil && b.GetAttribute() == directory.KeyAttribute {
		if key, has := keyBehind(s.customer, b.GetValue()); has {
			named.Name = key.String()
			v.Profile.markBlocked(key, b)
		}
	}

	if len(v.Blocks) < directory.MaxJudgedKeys {
		v.Blocks = append(v.Blocks, named)
	}
}

// completeCards adds what the monitor and the database know.
func (pg *customerPage) completeCards(ctx context.Context, cards []*card, policies *catalogue, s *subject) {
	attributes := s.matched
	hot, _ := pg.monitor.hotKeys()
	background.Parallel(cards, func(_ int, k *card) {
		k.Customer, k.Lacks = policies.Customer(k.Policy, attributes), lacks(k.Policy, attributes)
		k.Name = s.withKeyName(customerName(k.Customer))
		if k.CountsByKey() && s.key != nil {
			k.KeyName = s.key.Hash.String()
		}

		for _, spot := range hot {
			if spot.GetDenied() > 0 && spot.GetPolicy() == k.Policy.ID && slices.Equal(spot.GetCustomer(), k.Customer) {
				k.Recent = spot
			}
		}
		stored := attributes
		if k.Unseen { // usage has the digest of the unhashed key
			stored = withAPIKey(attributes, s.sentHash().String())
		}
		k.Missing = pg.database.try(ctx, func(ctx context.Context) error { return pg.readStored(ctx, k, stored) })
		k.Inputs = defaultInputs(k)
	})
}

// blockablePairs returns the subject's API key, and then the key attributes of cards that a block can name. Secrets are digests.
func blockablePairs(s *subject, cards []*card) (pairs []string) {
	if key := s.sent[directory.KeyAttribute]; key != "" {
		pairs = append(pairs, subjects.Pair(directory.KeyAttribute, s.withKeyName(keyhash.OfStored(key).String())))
	}

	for _, k := range cards {
		for i, name := range k.Policy.Key {
			if !subjects.IsRoute(name) && name != directory.KeyAttribute {
				pairs = append(pairs, subjects.Pair(name, k.Customer[i]))
			}
		}
	}
	return pairs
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

// readStored adds the override and the usage to a card.
func (pg *customerPage) readStored(ctx context.Context, k *card, attributes map[string]string) (err error) {
	k.Override, err = pg.policyAPI.FindOverride(ctx, k.Policy, keyValues(k.Policy, attributes))
	if err != nil {
		return err
	}
	stored := k.Policy
	if k.Override != nil {
		k.Afterwards = editing.InForce(stored, k.Override.Standing)
	}
	if k.Policy = editing.InForce(stored, k.Override); !k.IsQuota() {
		return nil
	}
	k.NextCalendar, err = pg.policyAPI.Store.PendingCalendar(ctx, stored, keyValues(stored, attributes))
	if err != nil {
		return err
	}

	name := stored.Customer(attributes)
	if lacks(stored, attributes) == "" {
		name, err = pg.usageAPI.Ledger.CustomerIn(ctx, stored.MeterName(), "", editing.KeyAttributes(stored, keyValues(stored, attributes)))
		if err != nil {
			return err
		}
	}
	return k.readUsage(ctx, pg.usageAPI, stored.MeterName(), name)
}

// conclude confirms an action, or shows the customer's page with its problem after keepInputs has refilled the form.
func (pg *customerPage) conclude(ctx context.Context, w http.ResponseWriter, r *request, action string, problem error, keepInputs func(*customerView)) error {
	ref := referenceIn(r.URL.Query())
	if problem == nil && len(r.warnings) == 0 {
		redirect(w, ref.Link("customer", "done", action))
		return nil
	}
	v, err := pg.view(ctx, ref)
	if err != nil {
		return err
	}
	if problem == nil {
		v.Warnings = append([]string{notices[action]}, advised(r.warnings)...)
		if v.Profile != nil { // the verdict has these
			v.Warnings = slices.DeleteFunc(v.Warnings, func(warning string) bool { return slices.Contains(v.Profile.Warnings, warning) })
		}
	} else {
		keepInputs(&v)
	}
	pg.render(w, r, v, problem)
	return nil
}
