package serve

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/weirhq/weir/internal/base/lazytimer"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

// maxTimeoutDigits is set by the Connect protocol.
const maxTimeoutDigits = 10

// message is a pointer to a generated type.
type message[T any] interface {
	*T
	proto.Message
}

// Unary is a fast path for small, uncompressed Connect calls in binary protobuf or JSON, which
// saves a tenth of a busy node's CPU time. Everything else goes to next, Connect's own handler.
// That includes malformed calls, so both give the same answers.
func Unary[Q, R any, PQ message[Q], PR message[R]](call func(context.Context, PQ) (PR, error), next http.Handler) http.Handler {
	codecs := map[string]connect.Codec{
		"application/proto": boundedProto{NodeBounds},
		"application/json":  boundedJSON{wire.JSONCodec("json"), NodeBounds},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		contentType := r.Header.Get("Content-Type")
		codec := codecs[contentType]
		if codec == nil || !plainCall(r) {
			next.ServeHTTP(w, r)
			return
		}
		ctx := r.Context()
		if timeout := r.Header.Get("Connect-Timeout-Ms"); timeout != "" {
			ms, err := strconv.ParseInt(timeout, 10, 64)
			if err != nil || ms <= 0 || len(timeout) > maxTimeoutDigits {
				next.ServeHTTP(w, r)
				return
			}
			var cancel context.CancelFunc
			ctx, cancel = lazytimer.WithDeadline(ctx, time.Now().Add(time.Duration(ms)*time.Millisecond))
			defer cancel()
		}
		in, request := make([]byte, r.ContentLength), PQ(new(Q))
		if _, err := io.ReadFull(r.Body, in); err != nil {
			wire.WriteError(w, r, fmt.Errorf("%w: read the request body: %w", quota.ErrInvalid, err))
			return
		}
		if codec.Unmarshal(in, request) != nil {
			r.Body = io.NopCloser(bytes.NewReader(in))
			next.ServeHTTP(w, r)
			return
		}
		response, err := call(ctx, request)
		if err != nil {
			wire.WriteError(w, r, err)
			return
		}
		out, _ := codec.Marshal(response) // cannot fail: its strings are valid
		w.Header()["Content-Type"] = []string{contentType}
		w.Header()["Content-Length"] = []string{strconv.Itoa(len(out))}
		_, _ = w.Write(out)
	})
}

func plainCall(r *http.Request) bool {
	version := r.Header.Get("Connect-Protocol-Version")
	return r.Method == http.MethodPost && (version == "" || version == "1") &&
		r.Header.Get("Content-Encoding") == "" &&
		r.ContentLength >= 0 && r.ContentLength <= smallMessage
}
