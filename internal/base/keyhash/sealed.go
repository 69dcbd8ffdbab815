package keyhash

import "strings"

// A sealed value stands for a secret in the key of a stored override: its digest, a slash, and the 16 hex digits
// that the secret gives in the keys of Redis. Neither hash can be derived from the other.
//
// Those digits can also cover a route or an address. If that is not in the spelling in which it is counted, a
// second slash and the digits for the counted spelling follow.
const (
	digestLength = len(Prefix) + digits
	sealedLength = digestLength + 1 + digits
)

// StoredAttribute is set in a look-up whose values may be sealed. The users of an API can choose values, but not names.
const StoredAttribute = "weir.stored"

// Seal returns the sealed form of a secret, given its parts of a Redis key.
func Seal(secret string, keyParts ...string) string {
	return Digest(secret) + "/" + strings.Join(keyParts, "/")
}

// KeyPart returns the first part of a Redis key that a sealed value holds, and false for any other value.
func KeyPart(value string) (string, bool) {
	if len(value) < sealedLength || !strings.HasPrefix(value, Prefix) {
		return "", false
	}

	digest, parts, _ := strings.Cut(value, "/")
	first, second, hasSecond := strings.Cut(parts, "/")
	_, isDigest := ParseDigest(digest)
	_, firstIsHex := ParseHex(first)
	_, secondIsHex := ParseHex(second)
	return first, isDigest && firstIsHex && hasSecond == secondIsHex
}

// Respelled returns a sealed value as it stands beside the counted spelling. Other values stay as they are.
func Respelled(value string) string {
	if !IsSealed(value) {
		return value
	}
	return value[:digestLength] + value[strings.LastIndexByte(value, '/'):]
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
	h, _ := ParseDigest(value[:digestLength])
	return h
}
