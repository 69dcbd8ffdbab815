// Package subject names in words whom a limit counts or a block denies. A name is safe to store and to show to viewers.
package subject

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/block"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

const (
	// MaxValueBytes bounds a value, including the mark of a clipped one.
	MaxValueBytes = 256

	clipped   = "…"
	replaced  = "\ufffd"
	separator = "\x00"
)

// Subject is a list of NAME=VALUE pairs that can be a map's key. It is empty for a policy without a key.
type Subject string

// Join returns the subject with these pairs.
func Join(pairs []string) Subject { return Subject(strings.Join(pairs, separator)) }

// Pairs returns the pairs in the order of the policy's key.
func (s Subject) Pairs() []string {
	if s == "" {
		return nil
	}
	return strings.Split(string(s), separator)
}

// WithoutRoute drops the route, whose path can hold anything.
func (s Subject) WithoutRoute() Subject {
	if !strings.Contains(string(s), "route") {
		return s
	}
	return Join(slices.DeleteFunc(s.Pairs(), func(pair string) bool {
		name, _, _ := strings.Cut(pair, "=")
		return IsRoute(name)
	}))
}

// IsRoute reports whether an attribute holds a request's route, in any of its readings.
func IsRoute(name string) bool { return name == "route" || strings.HasPrefix(name, "weir.route") }

// Pair writes an attribute, with its value as valid text of at most MaxValueBytes.
func Pair(name, value string) string {
	value = strings.ReplaceAll(strings.ToValidUTF8(value, replaced), separator, replaced)
	if len(value) > MaxValueBytes {
		end := MaxValueBytes - len(clipped)
		for !utf8.RuneStart(value[end]) {
			end--
		}
		value = value[:end] + clipped
	}
	return name + "=" + value
}

// Altered reports whether Pair may have changed a value, which then matches no request.
func Altered(value string) bool {
	nearBound := len(value) > MaxValueBytes-utf8.UTFMax
	return (nearBound && strings.HasSuffix(value, clipped)) || strings.Contains(value, replaced)
}

// Secrets holds the names of the secret attributes. One that is secret in any policy is hidden for all.
type Secrets map[string]bool

// SecretsOf returns the secret attributes of policies.
func SecretsOf(policies []quota.Policy) Secrets {
	secrets := Secrets{"apiKey": true, quota.OtherAPIKeys: true, directory.KeyReadingsAttribute: true}
	for i := range policies {
		p := &policies[i]
		for _, name := range slices.Concat(p.Key, p.Secret) {
			if p.IsSecret(name) {
				secrets[name] = true
			}
		}
	}
	return secrets
}

// OfLimit returns the subject of a limit, given the attributes that it matched.
func (s Secrets) OfLimit(l *quota.Limit, attributes map[string]string) Subject {
	pairs := l.Customer(attributes)
	for i, name := range l.Policy.Key {
		pairs[i] = s.pair(name, pairs[i])
	}
	return Join(pairs)
}

// OfBlock returns the subject of a block, which for addresses can be a network.
func (s Secrets) OfBlock(t block.Target) Subject { return Subject(s.pair(t.Attribute, t.Value)) }

// Hide replaces the values that have become secret since a subject was stored.
func (s Secrets) Hide(stored Subject) Subject {
	pairs := stored.Pairs()
	for i, pair := range pairs {
		name, value, _ := strings.Cut(pair, "=")
		pairs[i] = s.pair(name, value)
	}
	return Join(pairs)
}

func (s Secrets) pair(name, value string) string {
	if s[name] && value != "" && !quota.IsDigest(value) {
		value = keyhash.Digest(value)
	}
	return Pair(name, value)
}
