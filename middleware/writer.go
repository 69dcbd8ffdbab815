package middleware

import (
	"net/http"
	"net/http/httputil"
	"reflect"
	"slices"

	"github.com/felixge/httpsnoop"
)

// rateLimitKeys are the limiter's headers, as http.Header spells them.
var rateLimitKeys = []string{"Ratelimit", "Ratelimit-Policy", "Ratelimit-Limit", "Ratelimit-Remaining", "Ratelimit-Reset"}

// writerFor returns the writer for the handler of an admitted request. See Config.WrapWriter.
func (l *Limiter) writerFor(next http.Handler, w http.ResponseWriter, r *http.Request, a *admission, needsStatus bool) http.ResponseWriter {
	asked := l.config.WrapWriter || needsStatus
	if !asked && mayAssert(next, w) {
		return w
	}

	wrapped := len(a.Response.GetHeaders()) > 0 || a.HasSlots() || a.address != nil || needsStatus
	if wrapped {
		w = keepBodyLimit(w, r)
	}
	if len(a.Response.GetHeaders()) > 0 {
		w = keepHeaders(w, rateLimitKeys)
	}
	return a.endingBeforeLastByte(w)
}

// endingBeforeLastByte lets the caller's next request find the slots free.
func (a *admission) endingBeforeLastByte(w http.ResponseWriter) http.ResponseWriter {
	if !a.HasSlots() {
		return w
	}
	return beforeLastByte(w, a.End)
}

// opaquePackages export none of their writers, and httpsnoop keeps their optional interfaces.
var opaquePackages = []string{"net/http", "golang.org/x/net/http2", "github.com/felixge/httpsnoop"}

// mayAssert reports whether a handler could rely on the type of w, which a wrapper would hide.
func mayAssert(next http.Handler, w http.ResponseWriter) bool {
	if proxy, ok := next.(*httputil.ReverseProxy); ok && proxy.ErrorHandler == nil {
		return false
	}
	return !isOpaque(w)
}

// isOpaque reports whether the type of a writer or body is from one of opaquePackages.
func isOpaque(value any) bool {
	t := reflect.TypeOf(value)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return slices.Contains(opaquePackages, t.PkgPath())
}

// keepHeaders restores the headers with these keys if they are missing after an informational
// response. httputil.ReverseProxy clears all headers when it has passed on a 100 or 103.
func keepHeaders(w http.ResponseWriter, keys []string) http.ResponseWriter {
	k := &headerKeeper{w: w, keys: keys}
	return httpsnoop.Wrap(w, httpsnoop.Hooks{
		Header:      func(httpsnoop.HeaderFunc) httpsnoop.HeaderFunc { return k.header },
		WriteHeader: func(httpsnoop.WriteHeaderFunc) httpsnoop.WriteHeaderFunc { return k.writeHeader },
	})
}

type headerKeeper struct {
	w    http.ResponseWriter
	keys []string
	// kept holds the first value of each key from an informational response until the final one.
	// Further values are those of the upstream's informational response.
	kept map[string]string
}

func (k *headerKeeper) header() http.Header {
	h := k.w.Header()
	for key, value := range k.kept {
		if len(h[key]) == 0 {
			h.Set(key, value)
		}
	}
	return h
}

func (k *headerKeeper) writeHeader(status int) {
	h := k.header()
	k.kept = nil

	if status < http.StatusOK {
		k.kept = map[string]string{}
		for _, key := range k.keys {
			if value := h.Get(key); value != "" {
				k.kept[key] = value
			}
		}
	}
	k.w.WriteHeader(status)
}
