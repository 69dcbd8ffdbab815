package middleware

import (
	"net/http"

	"github.com/weirhq/weir/internal/model/httpfields"
)

const forwardedFor = "X-Forwarded-For"

// isHTTP2Preface reports whether a request begins a connection of HTTP/2 without TLS. A handler gets
// one only if the server leaves that protocol to it, and it would serve the connection without checks.
func isHTTP2Preface(r *http.Request) bool {
	return r.Method == "PRI" && r.RequestURI == "*" && r.ProtoMajor == 2
}

// withoutUncounted returns a request without the headers that let a handler, or an application behind it,
// act on something that was not counted.
func (c *Config) withoutUncounted(r *http.Request) *http.Request {
	var dropped []string
	if httpfields.OffersH2C(r.Header) { // the request is then served in HTTP/1.1
		dropped = append(dropped, "Upgrade")
	}
	if len(c.Proxies) > 0 || c.TrustUnixSocket {
		for name := range r.Header {
			if httpfields.LooksLike(name, forwardedFor) {
				dropped = append(dropped, name)
			}
		}
	}
	if len(dropped) == 0 {
		return r
	}

	r = r.WithContext(r.Context()) // a shallow copy, whose Trailer the server still fills
	r.Header = r.Header.Clone()
	for _, name := range dropped {
		delete(r.Header, name)
	}
	return r
}
