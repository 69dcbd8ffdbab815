package main

import (
	"io"
	"net"
	"net/http"
	"time"

	"github.com/weirhq/weir/chaos"
)

// tunnels serves CONNECT, which nodes use for TLS to other regions, and leaves other requests to next.
func tunnels(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodConnect {
			next.ServeHTTP(w, r)
			return
		}
		far, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(r.Context(), "tcp", r.Host)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		near, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			_ = far.Close()
			return
		}
		_, _ = io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
		go chaos.Relay(far, near)
		chaos.Relay(near, far)
	})
}
