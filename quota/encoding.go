package quota

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"
)

// Unreadable preserves a policy or override whose JSON has unknown or differently typed fields.
// Dropping those fields would change its meaning, so it is not applied and is written back unchanged.
type Unreadable struct {
	JSON   json.RawMessage
	Reason string
}

// decodeStrictly fills out, or returns why data does not fit it.
func decodeStrictly[T any](data []byte, out *T) *Unreadable {
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	if err := d.Decode(out); err != nil {
		return &Unreadable{bytes.Clone(data), strings.TrimPrefix(err.Error(), "json: ")}
	}
	return nil
}

// These types have the fields without the encoding methods.
type (
	policyFields   Policy
	overrideFields Override
)

// policyJSON writes Match and MatchAny as one object. Its own fields hide those of the policy.
type policyJSON struct {
	ID    string     `json:"id"`
	Match Conditions `json:"match,omitempty"`
	*policyFields
	RouteCase *bool `json:"ignoreRouteCase,omitempty"`
}

// writtenRouteCase returns the value of ignoreRouteCase in a document, or nil if it is absent.
func (p *Policy) writtenRouteCase() *bool {
	if !p.IgnoreRouteCase && !p.ExactRouteCase {
		return nil
	}
	return new(p.IgnoreRouteCase)
}

// UnmarshalJSON sets Unreadable instead of failing, so that one policy cannot block a whole Set.
func (p *Policy) UnmarshalJSON(data []byte) error {
	whole := policyJSON{ID: p.ID, policyFields: (*policyFields)(p)}
	if p.Unreadable = decodeStrictly(data, &whole); p.Unreadable == nil {
		p.takeHiddenFields(&whole)
		return nil
	}
	var known struct {
		ID string `json:"id"`
	}
	err := json.Unmarshal(data, &known)
	*p = Policy{ID: known.ID, Unreadable: p.Unreadable}
	return err
}

func (p *Policy) takeHiddenFields(whole *policyJSON) {
	p.ID = whole.ID
	p.addConditions(whole.Match)
	if whole.RouteCase != nil {
		p.IgnoreRouteCase = *whole.RouteCase
		p.ExactRouteCase = !*whole.RouteCase
	}
}

// WithoutUnknownFields returns what this version can read of a newer one's policy. The result tells what
// was in force in the past, and must not be enforced or stored. It is for Weir's own use.
func (p *Policy) WithoutUnknownFields() Policy {
	if p.Unreadable == nil {
		return *p
	}

	var known Policy
	whole := policyJSON{policyFields: (*policyFields)(&known)}
	if json.Unmarshal(p.Unreadable.JSON, &whole) != nil { // a known field has another type
		return *p
	}
	known.takeHiddenFields(&whole)
	return known
}

// MarshalJSON writes an unreadable policy as it was received.
func (p Policy) MarshalJSON() ([]byte, error) {
	if p.Unreadable != nil {
		return p.Unreadable.JSON, nil
	}
	return json.Marshal(policyJSON{p.ID, p.Conditions(), (*policyFields)(&p), p.writtenRouteCase()})
}

// MarshalYAML writes what MarshalJSON writes, but a rate such as 1000/7d in place of a refill with endless decimals.
func (p Policy) MarshalYAML() (any, error) {
	var n yaml.Node
	if p.Unreadable != nil {
		if err := yaml.Load(p.Unreadable.JSON, &n); err != nil {
			return nil, err
		}
		return n.Content[0], nil
	}
	rate := p.fractionalRate()
	if rate == "" && len(p.MatchAny) == 0 && !p.ExactRouteCase && !p.showsCredentials() {
		return policyFields(p), nil
	}

	conditions := p.Conditions()
	p.Match = nil
	if err := n.Encode(policyFields(p)); err != nil {
		return nil, err
	}
	scalar := func(text string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: text} }

	for i := 0; rate != "" && i < len(n.Content); i += 2 {
		if n.Content[i].Value == "capacity" { // the refill follows it
			n.Content = slices.Replace(n.Content, i, i+4, scalar("limit"), scalar(rate))
		}
	}
	if len(conditions) > 0 {
		match, err := flowNode(conditions)
		if err != nil {
			return nil, err
		}
		afterID := 2
		if p.Description != "" {
			afterID += 2
		}
		n.Content = slices.Insert(n.Content, afterID, scalar("match"), match)
	}
	if p.ExactRouteCase {
		n.Content = append(n.Content, scalar("ignoreRouteCase"), scalar("false"))
	}
	if p.showsCredentials() {
		n.Content = append(n.Content, scalar("secret"), &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle})
	}
	return &n, nil
}

// flowNode encodes a value in YAML's one-line style.
func flowNode[T any](value T) (*yaml.Node, error) {
	var n yaml.Node
	if err := n.Encode(struct {
		Value T `yaml:"value,flow"`
	}{value}); err != nil {
		return nil, err
	}
	return n.Content[1], nil
}

// UnmarshalJSON sets Unreadable instead of failing, as Policy.UnmarshalJSON does.
func (o *Override) UnmarshalJSON(data []byte) error {
	if o.Unreadable = decodeStrictly(data, (*overrideFields)(o)); o.Unreadable == nil {
		return nil
	}
	var known struct {
		Policy  string    `json:"policy"`
		Key     []string  `json:"key"`
		Expires time.Time `json:"expires"`
	}
	err := json.Unmarshal(data, &known)
	*o = Override{Policy: known.Policy, Key: known.Key, Expires: known.Expires, Unreadable: o.Unreadable}
	return err
}

// MarshalJSON writes an unreadable override as it was received.
func (o Override) MarshalJSON() ([]byte, error) {
	if o.Unreadable != nil {
		return o.Unreadable.JSON, nil
	}
	return json.Marshal(overrideFields(o))
}
