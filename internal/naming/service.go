package naming

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

// maxArguments bounds the searches of one call.
const maxArguments = 64

// Service is NameService.
type Service struct {
	Resolver *Resolver
	// Own is what a node knows by itself, and Checked what recent checks have told it. Both are nil on a coordinator.
	Own, Checked Source
}

// ResolveName reads arguments, and hides the secrets that it had to look up.
func (s Service) ResolveName(ctx context.Context, r *weirv1.ResolveNameRequest) (*weirv1.ResolveNameResponse, error) {
	if n := len(r.GetArguments()); n > maxArguments {
		return nil, fmt.Errorf("%w: arguments: %d are too many; give at most %d", quota.ErrInvalid, n, maxArguments)
	}
	for _, argument := range r.GetArguments() {
		if err := wire.CheckText("arguments", argument); err != nil {
			return nil, err
		}
	}
	set, err := s.Resolver.Policies(ctx)
	if err != nil {
		return nil, err
	}
	name, err := Resolve(ctx, s.Resolver, set, r)
	if err != nil {
		return nil, err
	}
	name = name.Hide(set, r.GetArguments())
	return &weirv1.ResolveNameResponse{Attributes: name.Attributes, Key: name.Key, Policy: name.Policy, Conditions: name.Conditions, Warnings: name.Warnings}, nil
}

// Resolve reads a request with the resolver's policies. The result holds secrets.
func Resolve(ctx context.Context, resolver *Resolver, set quota.Set, r *weirv1.ResolveNameRequest) (Name, error) {
	policy, err := PolicyOf(set, r.GetPolicy(), r.GetMeter())
	if err != nil {
		return Name{}, err
	}
	if r.GetPartial() {
		return resolver.ResolvePartly(ctx, policy, r.GetArguments())
	}
	return resolver.Resolve(ctx, policy, r.GetArguments())
}

// Recall returns what this node knows of some identifiers.
func (s Service) Recall(ctx context.Context, r *weirv1.RecallRequest) (_ *weirv1.RecallResponse, err error) {
	source := s.Own
	if r.GetChecked() {
		source = s.Checked
	}

	var found Meanings
	if source != nil {
		found, err = source(ctx, append([]string{r.GetIdentifier()}, r.GetOthers()...))
	}
	out := recalled(found[r.GetIdentifier()])
	for _, other := range r.GetOthers() {
		out.Others = append(out.Others, recalled(found[other]))
	}
	return out, err
}

func recalled(meanings []Meaning) *weirv1.RecallResponse {
	out := &weirv1.RecallResponse{}
	for _, m := range meanings {
		// Headers can hold any bytes, and one invalid string would fail the whole response.
		if utf8.ValidString(strings.Join(slices.Collect(maps.Values(m)), " ")) {
			out.Meanings = append(out.Meanings, &weirv1.Meaning{Attributes: m})
		}
	}
	return out
}
