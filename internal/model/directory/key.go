package directory

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/weirhq/weir/internal/base/keyhash"
)

// Key is one of a customer's API keys.
type Key struct {
	Hash keyhash.Hash `json:"hash"`
	// Ends is when the key stops naming the customer; zero means never.
	Ends time.Time `json:"ends,omitzero"`
}

// InForce reports whether the key names its customer at t.
func (k Key) InForce(t time.Time) bool { return k.Ends.IsZero() || t.Before(k.Ends) }

// MaxJudgedKeys bounds the keys of one customer whose limits a status or a page reads.
const MaxJudgedKeys = 20

// NewestKeys returns up to MaxJudgedKeys of the keys in force at t, newest first.
func (c *Customer) NewestKeys(t time.Time) []Key {
	keys := c.KeysAt(t)
	slices.Reverse(keys)
	return keys[:min(len(keys), MaxJudgedKeys)]
}

// ParseKey reads a key that a person gives: its API key hash, or else the raw key. The error never quotes the text.
func ParseKey(text string) (keyhash.Hash, error) {
	if h, ok := keyhash.ParseDigest(text); ok {
		return h, nil
	}
	if strings.HasPrefix(text, keyhash.Prefix) {
		return 0, &FieldError{KeyAttribute, "is not an API key hash. Give the raw key, or sha256: and the first 16 hex digits of its SHA-256 in lower case"}
	}
	if err := checkText(KeyAttribute, text, MaxKeyBytes); err != nil {
		return 0, err
	}
	return keyhash.Of(text), nil
}

var bearerPrefix = regexp.MustCompile(`(?i)^\s*(authorization:\s*)?bearer\s+`)

// BareKey returns the key in a text that a person has pasted, which may be a whole Authorization header.
// A header without a key stays as it is, so that ParseKey refuses it.
func BareKey(text string) string {
	prefix := bearerPrefix.FindString(text)
	if prefix == text {
		return text
	}
	return strings.TrimSpace(text[len(prefix):])
}
