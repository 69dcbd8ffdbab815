package keyhash

import "strings"

// A sealed value stands for a secret in the key of a stored override: its digest, a slash, and the 16 hex digits
// that the secret gives in the keys of Redis. Neither hash can be derived from the other.
const sealedLength = len(Prefix) + digits + 1 + digits

// StoredAttribute is set in a look-up whose values may be sealed. The users of an API can choose values, but not names.
const StoredAttribute = "weir.stored"

// Seal returns the sealed form of a secret, given its part of a Redis key.
func Seal(secret, keyPart string) string { return Digest(secret) + "/" + keyPart }

// KeyPart returns the part of a Redis key that a sealed value holds, and false for any other value.
func KeyPart(value string) (string, bool) {
	if len(value) != sealedLength || !strings.HasPrefix(value, Prefix) {
		return "", false
	}
	digest, part, _ := strings.Cut(value, "/")
	_, isDigest := ParseDigest(digest)
	_, isHex := ParseHex(part)
	return part, isDigest && isHex
}

// IsSealed reports whether a value has the form that Seal returns.
func IsSealed(value string) bool {
	_, sealed := KeyPart(value)
	return sealed
}

// OfStored is Of for a value that may be sealed.
func OfStored(value string) Hash {
	if !IsSealed(value) {
		return Of(value)
	}
	h, _ := ParseDigest(value[:len(Prefix)+digits])
	return h
}
