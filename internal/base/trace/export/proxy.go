package export

import (
	"net/http"

	"github.com/weirhq/weir/internal/base/trace/inbound"
)

// Proxy records a span for every request, whatever its path, continuing the caller's trace.
func (t Traces) Proxy(next http.Handler) http.Handler {
	if t.provider == nil {
		return next
	}
	return inbound.Proxy(next, t.provider)
}
