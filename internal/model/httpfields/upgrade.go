package httpfields

import (
	"net/http"
	"slices"
	"strings"
)

// OffersH2C reports whether a request offers to upgrade to HTTP/2 without TLS.
// The requests inside such a connection would pass unchecked.
func OffersH2C(h http.Header) bool {
	return slices.ContainsFunc(h["Upgrade"], func(offer string) bool { return strings.Contains(strings.ToLower(offer), "h2c") })
}
