package serve

import (
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/weirhq/weir/internal/rpc/wire"
)

// Timeouts of both listeners. The request and response timeouts do not apply to streams.
const (
	headerTimeout   = 10 * time.Second // also for the TLS handshake
	requestTimeout  = 30 * time.Second
	responseTimeout = time.Minute
	// idleTimeout is longer than that of common clients, so that they close first.
	idleTimeout = 2 * time.Minute
	// pingAfter this much silence, an HTTP/2 connection is tested.
	pingAfter = time.Minute
)

// compressFrom is the size from which compressing a response pays.
const compressFrom = 64 << 10

// Bounds limits one request message.
type Bounds struct {
	// Bytes before and after decompression.
	Bytes int
	// Elements of all lists and maps together. Two bytes on the wire can decode to
	// a struct of over a hundred, so Bytes alone does not bound memory.
	Elements int
}

var (
	// NodeBounds fit a batch of 1,000 checks with 64 attributes each.
	NodeBounds = Bounds{Bytes: 4 << 20, Elements: 100_000}
	// CoordinatorBounds fit 25,000 policies of nine fields each.
	CoordinatorBounds = Bounds{Bytes: 16_000_000, Elements: 250_000}
)

// Options returns the options for a node's handlers.
func Options() connect.HandlerOption { return NodeBounds.Options() }

// Options returns the options for handlers with these bounds.
func (b Bounds) Options() connect.HandlerOption {
	return connect.WithHandlerOptions(
		connect.WithInterceptors(edge{}),
		connect.WithCompressMinBytes(compressFrom),
		connect.WithReadMaxBytes(b.Bytes),
		connect.WithCompression("gzip",
			func() connect.Decompressor { return &boundedGzip{bounds: b} },
			func() connect.Compressor { return gzip.NewWriter(io.Discard) }),
		connect.WithCodec(boundedProto{b}),
		connect.WithCodec(boundedJSON{wire.JSONCodec("json"), b}), connect.WithCodec(boundedJSON{wire.JSONCodec("json; charset=utf-8"), b}),
	)
}

// Handler refuses an oversize body without reading it to its end, and lifts the server's deadlines for streams.
func (b Bounds) Handler(next http.Handler) http.Handler {
	const envelope = 5 // bytes before a gRPC message
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		stream := streams()[r.URL.Path]
		if stream != nil {
			_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
		}
		switch {
		case !strings.HasPrefix(r.URL.Path, "/weir."): // forward auth may carry the length of a client's upload
		case stream != nil && stream.IsStreamingClient() && r.ProtoMajor > 1:
			_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
		case r.ContentLength > int64(b.Bytes+envelope):
			wire.WriteError(w, r, b.tooLarge())
			return
		case r.ContentLength < 0:
			r.Body = http.MaxBytesReader(w, r.Body, int64(b.Bytes+envelope))
		}
		next.ServeHTTP(w, r)
	})
}

func (b Bounds) tooLarge() error {
	return connect.NewError(connect.CodeResourceExhausted, fmt.Errorf("the message is larger than %d bytes; split it", b.Bytes))
}

// streams returns the streaming procedures by path.
var streams = sync.OnceValue(func() map[string]protoreflect.MethodDescriptor {
	all := map[string]protoreflect.MethodDescriptor{}
	for file := range protoregistry.GlobalFiles.RangeFiles {
		for path, method := range wire.Procedures(file) {
			if method.IsStreamingClient() || method.IsStreamingServer() {
				all[path] = method
			}
		}
	}
	return all
})

// boundedGzip stops at the limit. Connect would inflate the rest to report its size.
type boundedGzip struct {
	gzip.Reader
	bounds Bounds
	read   int
}

func (z *boundedGzip) Reset(r io.Reader) error {
	z.read = 0
	return z.Reader.Reset(r)
}

func (z *boundedGzip) Read(p []byte) (int, error) {
	n, err := z.Reader.Read(p)
	if z.read += n; z.read > z.bounds.Bytes {
		return 0, z.bounds.tooLarge()
	}
	return n, err
}
