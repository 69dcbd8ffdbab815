package quota

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash/maphash"
	"sync"

	"github.com/weirhq/weir/internal/base/keyhash"
)

// digest stands for some values in a key: the first 8 bytes of their SHA-256, in hex.
type digest [16]byte

// appendValues encodes values so that no two lists meet: each goes in with its length.
func appendValues(b []byte, values ...string) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, uint64(len(v)))
		b = append(b, v...)
	}
	return b
}

func digestOf(encoded []byte) (d digest) {
	sum := sha256.Sum256(encoded)
	hex.Encode(d[:], sum[:len(d)/2])
	return d
}

// recentDigests saves the hashing for a request's further limits with the same key, and for the
// next request of a busy subject. It takes 24 KiB: values replace those with the same position.
var (
	recentDigests [256]recentDigest
	recentSeed    = maphash.MakeSeed()
)

type recentDigest struct {
	mu      sync.Mutex
	size    int
	encoded [64]byte
	digest  digest
}

// appendDigest appends the digest of at least one value. It never waits for another goroutine.
func appendDigest(key []byte, values []string) []byte {
	for _, value := range values {
		if part, sealed := keyhash.KeyPart(value); sealed {
			return append(key, part...)
		}
	}

	var stack [256]byte
	d := recentDigestOf(appendValues(stack[:0], values...))
	return append(key, d[:]...)
}

func recentDigestOf(encoded []byte) digest {
	r := &recentDigests[maphash.Bytes(recentSeed, encoded)%uint64(len(recentDigests))]
	if len(encoded) > len(r.encoded) || !r.mu.TryLock() {
		return digestOf(encoded)
	}
	defer r.mu.Unlock()

	if !bytes.Equal(r.encoded[:r.size], encoded) {
		r.size = copy(r.encoded[:], encoded)
		r.digest = digestOf(encoded)
	}
	return r.digest
}
