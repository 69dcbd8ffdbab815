package wire

import (
	"slices"

	"github.com/weirhq/weir/internal/credentials"
	"github.com/weirhq/weir/internal/model/block"
	"github.com/weirhq/weir/internal/model/subject"
	"github.com/weirhq/weir/quota"
)

const attributesPurpose = "attributes"

// Vocabulary knows the attributes that a set of policies uses.
type Vocabulary struct {
	// Uses counts how often the policies name each attribute.
	Uses   map[string]int
	secret subject.Secrets
}

// NewVocabulary reads the attributes of policies.
func NewVocabulary(policies []quota.Policy) Vocabulary {
	v := Vocabulary{Uses: map[string]int{}, secret: subject.SecretsOf(policies)}
	for i := range policies {
		p := &policies[i]
		for _, name := range p.Key {
			v.Uses[name]++
		}
		for _, conditions := range append([]quota.Conditions{p.Conditions()}, p.Except...) {
			for name := range conditions {
				v.Uses[name]++
			}
		}
	}
	return v
}

// Public reports whether an attribute's values may be shown. An unknown name may be a misspelt secret one.
func (v Vocabulary) Public(name string) bool {
	return v.Uses[name] > 0 && !v.Secret(name)
}

// Secret reports whether an attribute is an API key, or secret in any policy.
func (v Vocabulary) Secret(name string) bool { return v.secret[name] }

// Customer is Policy.Customer with the secret attributes of all policies.
func (v Vocabulary) Customer(p *quota.Policy, attributes map[string]string) []string {
	strict := *p
	for _, name := range p.Key {
		if v.Secret(name) && !p.IsSecret(name) {
			strict.Secret = append(slices.Clip(strict.Secret), name)
		}
	}
	return strict.Customer(attributes)
}

// Target hides the value of a block whose attribute has become secret since.
func (v Vocabulary) Target(t block.Target) block.Target {
	if shown, err := block.NewTarget(t.Attribute, t.Value, v.Secret(t.Attribute)); err == nil {
		return shown
	}
	return t
}

// Seal separates the public attributes and encrypts the others, if there are any.
func (v Vocabulary) Seal(secrets *credentials.Secrets, attributes map[string]string) (public map[string]string, sealed string, err error) {
	public, hidden := map[string]string{}, map[string]string{}
	for name, value := range attributes {
		if v.Public(name) {
			public[name] = value
		} else {
			hidden[name] = value
		}
	}
	if len(hidden) > 0 {
		sealed, err = credentials.Seal(secrets, attributesPurpose, hidden)
	}
	return public, sealed, err
}

// OpenAttributes returns the attributes that Vocabulary.Seal encrypted.
func OpenAttributes(secrets *credentials.Secrets, sealed string) (map[string]string, error) {
	return credentials.Open[map[string]string](secrets, attributesPurpose, sealed)
}
