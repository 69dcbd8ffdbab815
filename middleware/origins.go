package middleware

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/felixge/httpsnoop"
)

// anyOrigin is the wildcard of the Fetch standard, which browsers do not accept for a request with cookies.
const anyOrigin = "*"

const exposedHeaders = "Retry-After, RateLimit, RateLimit-Policy, RateLimit-Limit, RateLimit-Remaining, RateLimit-Reset"

var permissions = []string{"Access-Control-Allow-Origin", "Access-Control-Allow-Credentials"}

// originAsSent is an origin as browsers write it. They leave out a default port.
var (
	originAsSent = regexp.MustCompile(`^[a-z][a-z0-9+.-]*://([a-z0-9._-]+|\[[0-9a-f:]+\])(:[0-9]+)?$`)
	defaultPort  = regexp.MustCompile(`^http:.*:80$|^https:.*:443$`)
)

// AllowOrigins lets pages on origins such as https://app.example call next from a browser, with cookies, and
// read its denials and rate limit headers. "*" allows all other origins, without cookies.
//
// It answers their CORS preflights itself. These carry no API key, so put it before authentication and Limiter.HTTP.
// If next sends Access-Control-Allow-Origin or Access-Control-Allow-Credentials too, only its value is sent.
func AllowOrigins(next http.Handler, origins ...string) (http.Handler, error) {
	if len(origins) == 0 {
		return next, nil
	}
	a := &allowedOrigins{next: next, listed: map[string]bool{}}
	for _, text := range origins {
		origin := strings.ToLower(strings.TrimSpace(text))
		if origin != anyOrigin && (!originAsSent.MatchString(origin) || defaultPort.MatchString(origin)) {
			return nil, fmt.Errorf("origin %q must be * or an origin without a path or default port, such as https://app.example", text)
		}
		a.listed[origin] = true
	}
	return a, nil
}

type allowedOrigins struct {
	next   http.Handler
	listed map[string]bool
}

func (a *allowedOrigins) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h, origin := w.Header(), r.Header.Get("Origin")
	h.Add("Vary", "Origin")
	switch {
	case origin != anyOrigin && a.listed[origin]:
		h.Set("Access-Control-Allow-Origin", origin)
		h.Set("Access-Control-Allow-Credentials", "true")
	case origin != "" && a.listed[anyOrigin]:
		h.Set("Access-Control-Allow-Origin", anyOrigin)
	default:
		if !mayAssert(a.next, w) {
			restore := sync.OnceFunc(func() { addIfMissing(h, "Vary", "Origin") }) // a ReverseProxy clears the headers after a 1xx
			w = beforeResponse(keepBodyLimit(w, r), func(int) { restore() })
		}
		a.next.ServeHTTP(w, r)
		return
	}
	method := r.Header.Get("Access-Control-Request-Method")
	if r.Method != http.MethodOptions || method == "" {
		h.Add("Access-Control-Expose-Headers", exposedHeaders)
		merge := sync.OnceFunc(func() { mergeCORS(h) })
		a.next.ServeHTTP(beforeResponse(keepHeaders(keepBodyLimit(w, r), permissions), func(int) { merge() }), r)
		merge() // if next wrote nothing
		return
	}
	h.Set("Access-Control-Allow-Methods", method)
	if names := r.Header.Get("Access-Control-Request-Headers"); names != "" {
		h.Set("Access-Control-Allow-Headers", names)
	}
	h.Set("Access-Control-Max-Age", "600")
	w.WriteHeader(http.StatusNoContent)
}

// mergeCORS repairs the headers after the application has added its own, as a ReverseProxy does, or has set them.
func mergeCORS(h http.Header) {
	for _, name := range permissions {
		if values := h[name]; len(values) > 1 { // browsers refuse a repeated permission
			h[name] = values[len(values)-1:]
		}
	}
	addIfMissing(h, "Access-Control-Expose-Headers", exposedHeaders)
	addIfMissing(h, "Vary", "Origin")
}

func addIfMissing(h http.Header, name, value string) {
	if !slices.Contains(h[name], value) {
		h.Add(name, value)
	}
}

// beforeResponse calls do before each call that can send the final headers, with their status. The result has the optional interfaces of w.
func beforeResponse(w http.ResponseWriter, do func(status int)) http.ResponseWriter {
	return httpsnoop.Wrap(w, httpsnoop.Hooks{
		WriteHeader: func(next httpsnoop.WriteHeaderFunc) httpsnoop.WriteHeaderFunc {
			return func(status int) {
				if status >= http.StatusOK || status == http.StatusSwitchingProtocols {
					do(status)
				}
				next(status)
			}
		},
		Write: func(next httpsnoop.WriteFunc) httpsnoop.WriteFunc {
			return func(p []byte) (int, error) { do(http.StatusOK); return next(p) }
		},
		ReadFrom: func(next httpsnoop.ReadFromFunc) httpsnoop.ReadFromFunc {
			return func(r io.Reader) (int64, error) { do(http.StatusOK); return next(r) }
		},
		Flush: func(next httpsnoop.FlushFunc) httpsnoop.FlushFunc {
			return func() { do(http.StatusOK); next() }
		},
		Hijack: func(next httpsnoop.HijackFunc) httpsnoop.HijackFunc {
			return func() (net.Conn, *bufio.ReadWriter, error) { do(http.StatusSwitchingProtocols); return next() }
		},
	})
}
