package subject

import (
	"slices"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/base/secrecy"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

// Credentials marks the attributes of a key that are secret by their name. Earlier releases stored their
// values in clear. It is nil for a key without any.
type Credentials []bool

// CredentialsOf leaves out apiKey, whose values were never stored in clear.
func CredentialsOf(p *quota.Policy) Credentials {
	marks := make(Credentials, len(p.Key))
	for i, name := range p.Key {
		marks[i] = name != directory.KeyAttribute && p.IsSecret(name) && secrecy.InRequest(name)
	}

	if !slices.Contains(marks, true) {
		return nil
	}
	return marks
}

// Hide returns the stored values of a key with digests in place of the credentials.
func (c Credentials) Hide(values []string) []string {
	if len(c) != len(values) {
		return values
	}

	shown := slices.Clone(values)
	for i, value := range values {
		if c[i] && value != "" && !quota.IsDigest(value) {
			shown[i] = keyhash.Digest(value)
		}
	}
	return shown
}

// Reveal undoes Hide for the credentials that open holds in clear.
func (c Credentials) Reveal(shown, open []string) []string {
	values := slices.Clone(shown)
	for i, isCredential := range c {
		if isCredential && shown[i] == keyhash.Digest(open[i]) {
			values[i] = open[i]
		}
	}
	return values
}
