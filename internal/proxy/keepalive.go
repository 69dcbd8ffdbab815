package proxy

import (
	"net/http"
	"sync/atomic"
	"time"
)

const (
	// keepAliveProof is how long the app must leave a connection open after an answer.
	keepAliveProof = 200 * time.Millisecond
	// keepAliveDoubt is how long that proves nothing after the app has closed another. It may only be slow to close.
	keepAliveDoubt = time.Minute
)

// keepAlive learns whether the app takes a second request on a connection. Some servers, such as uWSGI,
// close each one after its answer without saying so. A POST that meets the closing connection is lost.
type keepAlive struct {
	works atomic.Bool
	// closedAt is nil until the app has closed a connection in that way.
	closedAt atomic.Pointer[time.Time]
}

// reused records that the app has answered twice on one connection.
func (k *keepAlive) reused() { k.works.Store(true) }

// closed records that the app has closed a connection after its first answer, without saying so.
func (k *keepAlive) closed() {
	k.closedAt.Store(new(time.Now()))
	k.works.Store(false)
}

// watch learns from a connection that has had its first answer, and closes it.
func (k *keepAlive) watch(conn *http.ClientConn) {
	time.AfterFunc(keepAliveProof, func() {
		defer conn.Close()

		switch last := k.closedAt.Load(); {
		case conn.Err() != nil:
			k.closed()
		case last == nil, time.Since(*last) > keepAliveDoubt:
			k.works.Store(true)
		}
	})
}
