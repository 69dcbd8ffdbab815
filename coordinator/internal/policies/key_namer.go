package policies

import (
	"context"
	"slices"
	"sync"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/subject"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// KeyNamer tells what the values of a stored key are. If the policy is gone, or has a key of another
// length, the last revision that had such a key tells. It is safe for concurrent use.
type KeyNamer struct {
	store   *policystore.Store
	set     quota.Set
	secrets subject.Secrets

	mu     sync.Mutex
	former map[keyShape]KeyMeaning
}

type keyShape struct {
	policy string
	length int
}

// KeyMeaning describes the values of a key. The zero value knows nothing, and hides them all.
type KeyMeaning struct {
	// Attributes names the values.
	Attributes []string
	public     []bool
}

// NewKeyNamer returns one for the newest policies of a store.
func NewKeyNamer(store *policystore.Store, newest quota.Set) *KeyNamer {
	return &KeyNamer{store: store, set: newest, secrets: subject.SecretsOf(newest.Policies), former: map[keyShape]KeyMeaning{}}
}

// Meaning describes a policy's keys of some length. It returns the zero value while the store fails.
func (n *KeyNamer) Meaning(ctx context.Context, policy string, length int) KeyMeaning {
	if p := n.set.Policy(policy); p != nil && len(p.Key) == length {
		return n.meaningOf(p, nil)
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	shape := keyShape{policy, length}
	meaning, known := n.former[shape]
	if known || length == 0 {
		return meaning
	}

	set, err := n.store.LastSetWith(ctx, policy, length)
	if p := set.Policy(policy); p != nil && len(p.Key) == length {
		meaning = n.meaningOf(p, subject.SecretsOf(set.Policies))
	}
	if err == nil {
		n.former[shape] = meaning
	}
	return meaning
}

// meaningOf hides what is secret now, or was with the policy.
func (n *KeyNamer) meaningOf(p *quota.Policy, formerSecrets subject.Secrets) KeyMeaning {
	m := KeyMeaning{Attributes: p.Key}
	for _, name := range p.Key {
		m.public = append(m.public, !n.secrets[name] && !formerSecrets[name])
	}
	return m
}

// Hides reports whether the value at a position is secret.
func (m KeyMeaning) Hides(key []string, i int) bool {
	return key[i] != "" && (keyhash.IsSealed(key[i]) || m.public == nil || !m.public[i])
}

// Show returns a key with digests in place of its secrets.
func (m KeyMeaning) Show(key []string) []string {
	shown := slices.Clone(key)
	for i, value := range key {
		if m.Hides(key, i) {
			shown[i] = keyhash.OfStored(value).String()
		}
	}
	return shown
}
