package console

import (
	"context"
	"maps"
	"slices"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	subjects "github.com/weirhq/weir/internal/model/subject"
	"github.com/weirhq/weir/quota"
)

// verdict is how a subject's next request would fare.
type verdict struct {
	outlook
	// DeniedBy names the policies that deny the request, and SomeDeniedBy those that deny it with further attributes.
	DeniedBy, SomeDeniedBy []string
	Cards                  []*card
	Omitted                int
	KeyForm                keyForm
	// HasUnseen says that some cards are Unseen.
	HasUnseen bool
	// all holds the cards by policy id, with the omitted ones.
	all map[string]*card
}

// possibleCards returns, by policy id, the cards that match or may match, and the one that the reference adds.
// It also returns the request for their balances.
func possibleCards(policies *catalogue, s *subject) (map[string]*card, *weirv1.LookUpRequest) {
	look := &weirv1.LookUpRequest{Attributes: s.sent}
	cards := map[string]*card{}
	for _, limit := range policies.index.Resolve(s.matched) {
		if p := policies.Policy(limit.Policy.ID); limit.MissingKey == "" || p.OnMissingKey != quota.MissingSkip {
			cards[p.ID] = &card{Policy: p, Matches: true}
		}
	}
	if p := policies.Policy(s.ref.Policy); p != nil && cards[p.ID] == nil && lacks(p, s.matched) == "" {
		cards[p.ID] = &card{Policy: p, Excluded: s.customer != nil && len(p.Key) > 0}
		look.Policy = p.ID
	}
	look.FurtherPolicies = addConditional(cards, policies, s.matched)
	return cards, look
}

// look asks the regions about a subject's possible cards.
func (pg *customerPage) look(ctx context.Context, policies *catalogue, s *subject) verdict {
	cards, look := possibleCards(policies, s)
	v := verdict{outlook: pg.cluster.look(ctx, look), KeyForm: s.form, all: cards}
	for id, d := range v.decisions {
		// Nodes know the directory during an outage, but may be a moment behind a change of plan.
		if p := policies.Policy(id); p != nil && cards[id] == nil && s.customer == nil {
			cards[id] = &card{Policy: p, Matches: true}
		}
		if cards[id] != nil {
			cards[id].Decision = d
		}
	}
	for _, k := range cards {
		if s.form.Unseen && k.CountsByKey() {
			k.Unseen = true
			k.Decision = nil
			v.HasUnseen = true
		}
	}
	joinOverflows(cards)

	reset := subjects.NewReset(s.sent, s.matched)
	for _, k := range cards {
		k.Own = reset.Reaches(k.Policy)
	}
	v.arrangeCards()
	return v
}

// arrangeCards lists the cards that deny first, and those that only may apply last.
func (v *verdict) arrangeCards() {
	var denying, denyingSome, others, conditional []*card
	for _, id := range slices.Sorted(maps.Keys(v.all)) {
		switch k := v.all[id]; {
		case k.Denies() && k.Conditional:
			denyingSome = append(denyingSome, k)
			v.SomeDeniedBy = append(v.SomeDeniedBy, id)
		case k.Denies():
			denying = append(denying, k)
			v.DeniedBy = append(v.DeniedBy, id)
		case k.Conditional:
			conditional = append(conditional, k)
		default:
			others = append(others, k)
		}
	}
	v.Cards = slices.Concat(denying, denyingSome, others, conditional)[:min(maxCards, len(v.all))]
	v.Omitted = len(v.all) - len(v.Cards)
}
