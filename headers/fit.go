package headers

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/weirhq/weir/internal/base/keyhash"
)

// Lengths in bytes. maxValue is below what a node refuses.
const (
	maxValue   = 1 << 10
	maxSegment = 64
)

// Fit rewrites the values that a node would refuse, because a client must not be able to make its
// check fail. They stay distinct: a byte that is not UTF-8 becomes U+FFFD and two hex digits, and
// a value over 1,024 bytes is cut to end in "~" and a hash of the whole.
func Fit(attributes map[string]string) {
	for name, value := range attributes {
		if fitted := shorten(escapeInvalid(value)); fitted != value {
			attributes[name] = fitted
		}
	}
}

// escapeInvalid keeps the valid text in place, so that patterns still match both of its ends.
func escapeInvalid(value string) string {
	if utf8.ValidString(value) {
		return value
	}

	var escaped []byte
	for value != "" {
		r, size := utf8.DecodeRuneInString(value)
		escaped = utf8.AppendRune(escaped, r)
		if r == utf8.RuneError && size == 1 {
			escaped = fmt.Appendf(escaped, "%02X", value[0])
		}
		value = value[size:]
	}
	return string(escaped)
}

func shorten(value string) string {
	if len(value) <= maxValue {
		return value
	}

	end := "~" + keyhash.Of(value).Hex()
	return strings.ToValidUTF8(value[:maxValue-len(end)], "") + end
}
