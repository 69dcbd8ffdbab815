package serve

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"connectrpc.com/connect"

	"github.com/weirhq/weir/internal/base/throttle"
)

const (
	// smallMessage is the size up to which a message is never crowded out by larger ones.
	smallMessage = 128 << 10
	// maxBytesInFlight bounds the charged bytes of all requests on a listener. A request needs
	// about three times its size while it is decoded, and the garbage collector multiplies that.
	maxBytesInFlight = 16 << 20
	// smallReserve is further room that only small messages may use.
	smallReserve = 16 << 20
)

// budget counts bytes as they arrive, so an announced length reserves nothing. It refuses rather than
// queues: on HTTP/2, waiting requests would use up the flow control window of the one they wait for.
type budget struct {
	// free is how many bytes of each message are not charged.
	free   int
	logger *slog.Logger

	mu   sync.Mutex
	used int
	log  throttle.Log
}

// resize changes what one message holds. If there is no room, the message holds nothing,
// so that one of several competing messages always completes.
func (b *budget) resize(from, to int) (ok bool) {
	limit := maxBytesInFlight
	if to <= smallMessage {
		limit += smallReserve
	}
	from, to = max(0, from-b.free), max(0, to-b.free)
	if from == to {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used -= from
	if to > 0 && b.used+to > limit {
		return false
	}
	b.used += to
	return true
}

// refuse logs and counts a message that found no room, and returns its error.
func (b *budget) refuse() error {
	refused.Add(1)
	b.log.WarnTo(context.Background(), b.logger, "refusing large requests because too many bytes are in flight", "limit_bytes", maxBytesInFlight)
	return connect.NewError(connect.CodeResourceExhausted, errors.New("too many large requests are in flight; retry, or send smaller messages"))
}

var refused atomic.Int64

// Refused returns how many requests this process has refused because too many bytes were in flight.
func Refused() int64 { return refused.Load() }
