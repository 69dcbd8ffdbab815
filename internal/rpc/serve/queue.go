package serve

import (
	"net/http"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/rpc/wire"
)

// Queue serves so many requests at once, and lets the others wait in turn.
//
// A proxy that speaks HTTP/1.1 opens a connection for each request of a flood. One that waits here takes half the memory
// of one that waits in the handler. It is then served on a goroutine of its own, since a connection would keep the grown stack.
func Queue(atOnce int, next http.Handler) http.Handler {
	places := make(chan struct{}, atOnce)
	serve := func(w http.ResponseWriter, r *http.Request) {
		defer func() { <-places }()
		next.ServeHTTP(w, r)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case places <- struct{}{}:
			serve(w, r)
			return
		default:
		}
		places <- struct{}{} // even for a caller who hangs up: its request has probably passed, and counts
		served := make(chan error)
		go func() {
			served <- background.Try(func() error { serve(w, r); return nil })
		}()
		if err := <-served; err != nil {
			wire.WriteError(w, r, err)
		}
	})
}
