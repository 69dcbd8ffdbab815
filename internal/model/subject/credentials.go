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
