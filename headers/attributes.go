package headers

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/model/httpfields"
	"github.com/weirhq/weir/quota"
)

// Request is the part of an HTTP request that a check is made from.
type Request struct {
	Method, URI string
	Header      http.Header
	// Client is the caller's address, as Proxies.Client returns it.
	Client string
	// KeyHeader names the one header that holds the API key. When it is empty, both
	// X-Api-Key and Authorization are read, and the request is counted under each key.
	// Other spellings of the name count too, such as X_Api_Key, which PHP and WSGI read as X-Api-Key.
	KeyHeader string
	// Known holds attributes from a trusted source. They replace the derived ones.
	Known map[string]string
}

// ErrTooManyKeys reports a request that cannot be counted under all its keys. Refuse it.
var ErrTooManyKeys = fmt.Errorf("the request carries more than %d different API keys; send one", quota.MaxAPIKeys)

// Attributes returns route (for example "POST /auth/login"), ip, apiKey if the request
// has a key, and the known attributes. Keys are hashed with HashAPIKey, and the route is set with SetRoute.
// Beside a known customer, weir.keyFrom marks a key from the headers, which may be a session token.
// weir.apiKeyReadings has the hashes of keys that Authorization may wrap, as Basic does.
// With ErrTooManyKeys, the attributes hold the first keys only.
func (r Request) Attributes() (map[string]string, error) {
	attributes := map[string]string{"ip": r.Client}
	if _, known := r.Known["route"]; !known {
		SetRoute(attributes, r.Method, r.URI)
	}
	var err error
	if _, known := r.Known["apiKey"]; !known {
		keys, authorization := r.keys()
		err = SetAPIKeys(attributes, keys)
		httpfields.SetKeyReadings(attributes, authorization, keys)
		if attributes["apiKey"] != "" && r.Known[directory.CustomerAttribute] != "" {
			attributes[directory.KeyFromAttribute] = directory.KeyFromHeader
		}
	}
	maps.Copy(attributes, r.Known)
	Fit(attributes)
	return attributes, err
}

// keys returns the request's keys as they were sent, and the lines of Authorization if that header counts.
func (r Request) keys() (keys, authorization []string) {
	switch {
	case r.KeyHeader == "":
		keys = withJoinedLines(r.inEverySpelling("X-Api-Key")...)
	case !strings.EqualFold(r.KeyHeader, "Authorization"):
		return withJoinedLines(r.inEverySpelling(r.KeyHeader)...), nil
	}

	authorization = r.Header.Values("Authorization")
	for _, line := range authorization {
		lines := []string{line}
		scheme, rest, _ := strings.Cut(line, " ")
		if strings.EqualFold(scheme, "Bearer") && strings.Contains(rest, ",") { // other schemes have commas of their own
			lines = withJoinedLines(line)
		}
		for _, line := range lines {
			keys = append(keys, Credentials(line)...)
		}
	}
	return keys, authorization
}

// inEverySpelling returns the lines of a header, and then those of the headers that look like it.
func (r Request) inEverySpelling(header string) []string {
	var others []string
	for name, lines := range r.Header {
		if httpfields.LooksLike(name, header) {
			others = append(others, lines...)
		}
	}

	slices.Sort(others)
	return append(slices.Clip(r.Header.Values(header)), others...)
}

// withJoinedLines follows each value with the lines that a proxy may have joined into it.
func withJoinedLines(values ...string) (lines []string) {
	for _, value := range values {
		lines = append(lines, value)
		if strings.HasSuffix(value, ",") { // the last line was empty, and HTTP has dropped the space
			value += " "
		}
		if strings.Contains(value, ", ") {
			lines = append(lines, strings.Split(value, ", ")...)
		}
	}
	return lines
}

// Credentials returns the key in an Authorization value, without the scheme. A malformed
// value such as "Bearer a b" yields each word, because applications disagree on which counts.
func Credentials(authorization string) []string {
	words := strings.Fields(authorization)
	if len(words) < 2 {
		return words
	}
	if _, value, _ := strings.Cut(words[1], "="); strings.Trim(value, "=") != "" && !strings.EqualFold(words[0], "Bearer") {
		return words[len(words)-1:] // a list of parameters, as in Digest
	}
	return words[1:]
}

// SetAPIKeys hashes a request's raw keys into apiKey and, if they differ, quota.OtherAPIKeys.
// It skips empty keys, and returns ErrTooManyKeys after setting as many as fit.
func SetAPIKeys(attributes map[string]string, keys []string) error {
	hashes := make([]string, 0, quota.MaxAPIKeys)
	for _, key := range keys {
		hash := HashAPIKey(key)
		if key == "" || slices.Contains(hashes, hash) {
			continue
		}
		if len(hashes) == quota.MaxAPIKeys {
			return ErrTooManyKeys
		}
		if hashes = append(hashes, hash); len(hashes) == 1 {
			attributes["apiKey"] = hash
		} else {
			attributes[quota.OtherAPIKeys] = strings.Join(hashes[1:], ",")
		}
	}
	return nil
}

// HashAPIKey returns the apiKey attribute that gateways and the middleware send for
// a raw key: the first 16 hex digits of its SHA-256.
func HashAPIKey(raw string) string { return keyhash.Of(raw).Hex() }
