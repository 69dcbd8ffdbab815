// Package httpfields reads attributes, API keys and costs from HTTP headers, passes the headers of a check on to a response,
// and compares the names of headers.
package httpfields

import (
	"net/http"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// Set is http.Header.Set for each field, with one allocation for all.
func Set(response http.Header, fields []*weirv1.Header) {
	values := make([]string, len(fields))
	for i, h := range fields {
		values[i] = h.GetValue()
		response[headerKey(h.GetName())] = values[i : i+1 : i+1]
	}
}

// headerKey is http.CanonicalHeaderKey, which would allocate for the names in every answer.
func headerKey(name string) string {
	switch name {
	case "RateLimit":
		return "Ratelimit"
	case "RateLimit-Policy":
		return "Ratelimit-Policy"
	}
	return http.CanonicalHeaderKey(name)
}
