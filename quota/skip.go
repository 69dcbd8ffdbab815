package quota

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Skipped is a policy, or an override of one, that an Index does not apply.
type Skipped struct {
	// ID of the policy. Reason never contains an override's key, which may be secret.
	ID, Reason string
}

// Skipped lists the policies and overrides that the index cannot apply, by policy id.
func (x *Index) Skipped() []Skipped {
	list := slices.Clone(x.skipped)
	x.mu.RLock()
	defer x.mu.RUnlock()
	for _, o := range x.overrides {
		switch p := x.set.Policy(o.Policy); {
		case p == nil: // the policy was deleted
		case o.Unreadable != nil:
			list = append(list, Skipped{o.Policy, "override: " + o.Unreadable.Reason})
		case !o.Numbers.suit(p) && p.unusable() == "":
			list = append(list, Skipped{o.Policy, "override: its numbers are for another algorithm"})
		}
	}
	slices.SortFunc(list, func(a, b Skipped) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Reason, b.Reason)) })
	return slices.Compact(list)
}

// unusable returns why this version cannot apply the policy, or "". It asks for less
// than Validate, because programs build working policies that a document could not hold.
func (p *Policy) unusable() string {
	if p.Unreadable != nil {
		return p.Unreadable.Reason
	}
	for _, c := range p.chosen() {
		if c.value != "" && !slices.Contains(choices[c.field], c.value) {
			return fmt.Sprintf("unknown %s %q", c.field, c.value)
		}
	}
	switch bucket := cmp.Or(p.Algorithm, TokenBucket) == TokenBucket; {
	case p.Unlimited:
	case bucket && p.Capacity == nil:
		return "capacity is missing"
	case !bucket && p.Limit == nil:
		return "limit is missing"
	}
	return ""
}

type choice struct{ field, value string }

// chosen returns the values of the fields that choices lists.
func (p *Policy) chosen() []choice {
	return []choice{
		{"algorithm", p.Algorithm}, {"scope", p.Scope}, {"enforcement", p.Enforcement},
		{"onStoreFailure", p.OnStoreFailure}, {"onMissingKey", p.OnMissingKey},
	}
}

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

// These types have the fields without the JSON methods.
type (
	policyFields   Policy
	overrideFields Override
)

// UnmarshalJSON sets Unreadable instead of failing, so that one policy cannot block a whole Set.
func (p *Policy) UnmarshalJSON(data []byte) error {
	if p.Unreadable = decodeStrictly(data, (*policyFields)(p)); p.Unreadable == nil {
		return nil
	}
	var known struct {
		ID string `json:"id"`
	}
	err := json.Unmarshal(data, &known)
	*p = Policy{ID: known.ID, Unreadable: p.Unreadable}
	return err
}

// MarshalJSON writes an unreadable policy as it was received.
func (p Policy) MarshalJSON() ([]byte, error) {
	if p.Unreadable != nil {
		return p.Unreadable.JSON, nil
	}
	return json.Marshal(policyFields(p))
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
