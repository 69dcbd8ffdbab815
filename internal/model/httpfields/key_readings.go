package httpfields

import (
	"encoding/base64"
	"slices"
	"strings"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

// SetKeyReadings sets directory.KeyReadingsAttribute, if an application may read other keys into
// the lines of Authorization than those that were sent.
func SetKeyReadings(attributes map[string]string, authorization, sent []string) {
	var hashes []string
	for _, line := range authorization {
		for _, key := range keyReadings(line) {
			if key == "" || slices.Contains(sent, key) {
				continue
			}
			if hash := keyhash.Of(key).Hex(); len(hashes) < quota.MaxAPIKeys && !slices.Contains(hashes, hash) {
				hashes = append(hashes, hash)
			}
		}
	}

	if len(hashes) > 0 {
		attributes[directory.KeyReadingsAttribute] = strings.Join(hashes, ",")
	}
}

// keyReadings returns the user and password of Basic, or the token of Token and Bearer. The rest is empty.
func keyReadings(authorization string) (keys [2]string) {
	end := strings.IndexAny(authorization, " \t")
	if end < 0 {
		return keys
	}

	switch scheme := authorization[:end]; {
	case strings.EqualFold(scheme, "Bearer"), strings.EqualFold(scheme, "Token"):
		keys[0] = railsToken(authorization[end:])
	case strings.EqualFold(scheme, "Basic"):
		keys[0], keys[1], _ = strings.Cut(decodeLeniently(authorization[end:]), ":")
	}
	return keys
}

// railsToken reads a token as Rails does: the first parameter, without "token=" and quotes.
func railsToken(parameters string) string {
	token := strings.TrimLeft(parameters, " ,;\t")
	for _, separator := range [...]string{",", ";", "\t"} {
		token, _, _ = strings.Cut(token, separator)
	}

	token = strings.TrimPrefix(strings.TrimRight(token, " "), "token=")
	return strings.TrimSuffix(strings.TrimPrefix(token, `"`), `"`)
}

const base64Digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"

// decodeLeniently decodes Base64 as Ruby does. It skips stray characters, needs no padding, and ignores what follows padding.
func decodeLeniently(text string) string {
	digits := make([]byte, 0, len(text))
	for _, c := range []byte(text) {
		if c == '=' && len(digits)%4 >= 2 {
			break
		}
		if strings.IndexByte(base64Digits, c) >= 0 {
			digits = append(digits, c)
		}
	}

	decoded, _ := base64.RawStdEncoding.AppendDecode(nil, digits) // only a last digit by itself can fail, and it holds no byte
	return string(decoded)
}
