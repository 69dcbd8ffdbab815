package serve

import (
	"fmt"
	"log/slog"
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
	// Logger receives the refusals of Handler. It may be nil, for the default one.
	Logger *slog.Logger
}

var (
	// NodeBounds fit a batch of 1,000 checks with 64 attributes each.
	NodeBounds = Bounds{Bytes: 16 << 20, Elements: 100_000}
	// CoordinatorBounds fit 25,000 policies of nine fields each.
	CoordinatorBounds = Bounds{Bytes: 16 << 20, Elements: 250_000}
)

// Options returns the options for a node's handlers.
func Options() connect.HandlerOption { return NodeBounds.Options() }

// Options returns the options for handlers with these bounds. Their mux needs Handler too.
func (b Bounds) Options() connect.HandlerOption {
	return connect.WithHandlerOptions(
		connect.WithInterceptors(edge{}),
		connect.WithCompressMinBytes(compressFrom),
		connect.WithReadMaxBytes(b.Bytes),
		connect.WithCodec(boundedProto{b}),
		connect.WithCodec(boundedJSON{wire.JSONCodec("json"), b}), connect.WithCodec(boundedJSON{wire.JSONCodec("json; charset=utf-8"), b}),
	)
}

// Handler bounds the size of each request body and of all together, and lifts the server's deadlines for streams.
func (b Bounds) Handler(next http.Handler) http.Handler {
	inFlight := &budget{free: smallMessage, logger: b.Logger}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		in := body{ReadCloser: r.Body, bounds: b, budget: inFlight}
		stream := streams()[r.URL.Path]
		api := isRPC(r)
		if stream != nil {
			_ = http.NewResponseController(w).SetWriteDeadline(time.Time{})
		}
		if api {
			in.framed, in.gzipped = encodingOf(r.Header)
			in.collect = in.framed || in.gzipped || r.ContentLength < 0
		}
		switch {
		case !api: // forward auth may carry the length of a client's upload
		case stream != nil && stream.IsStreamingClient() && r.ProtoMajor > 1:
			in.stream = http.NewResponseController(w)
			_ = in.stream.SetReadDeadline(time.Time{})
		case r.ContentLength > int64(b.Bytes+prefixSize):
			wire.WriteError(w, r, b.tooLarge())
			return
		case r.ContentLength < 0:
			in.ReadCloser = http.MaxBytesReader(w, r.Body, int64(b.Bytes+prefixSize))
		}
		if in.gzipped || r.ContentLength < 0 || r.ContentLength > smallMessage {
			charged := new(in)
			defer charged.release()
			r = r.Clone(r.Context())
			if r.Body = charged; in.gzipped && !in.framed {
				r.Header.Del("Content-Encoding")
				r.ContentLength = -1
			}
		}
		next.ServeHTTP(w, r)
	})
}

// encodingOf reads the headers of the gRPC, gRPC-Web and Connect protocols.
func encodingOf(h http.Header) (framed, gzipped bool) {
	switch kind := strings.ToLower(strings.TrimSpace(h.Get("Content-Type"))); {
	case strings.HasPrefix(kind, "application/grpc"):
		return true, h.Get("Grpc-Encoding") == "gzip"
	case strings.HasPrefix(kind, "application/connect+"):
		return true, h.Get("Connect-Content-Encoding") == "gzip"
	}
	return false, h.Get("Content-Encoding") == "gzip"
}

func (b Bounds) tooLarge() error {
	return connect.NewError(connect.CodeResourceExhausted, fmt.Errorf("the message is larger than %d bytes; split it over several calls or commands", b.Bytes))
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
