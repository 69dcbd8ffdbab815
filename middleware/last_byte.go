package middleware

import (
	"io"
	"net/http"
	"strconv"

	"github.com/felixge/httpsnoop"
)

// beforeLastByte calls do before the client can have the whole of a response that declares its length.
// Any other response ends only when its handler returns. The result has the optional interfaces of w.
func beforeLastByte(w http.ResponseWriter, do func()) http.ResponseWriter {
	body := &countedBody{w: w, beforeEnd: do}
	counting := httpsnoop.Wrap(w, httpsnoop.Hooks{
		Write: func(httpsnoop.WriteFunc) httpsnoop.WriteFunc { return body.Write },
		ReadFrom: func(httpsnoop.ReadFromFunc) httpsnoop.ReadFromFunc {
			return func(r io.Reader) (int64, error) { return io.Copy(body, r) }
		},
		Flush: func(next httpsnoop.FlushFunc) httpsnoop.FlushFunc {
			return func() {
				if body.endsWith(0) {
					do()
				}
				next()
			}
		},
	})
	return beforeResponse(counting, body.begin)
}

// countedBody counts the bytes of a response against its declared length.
type countedBody struct {
	w         http.ResponseWriter
	beforeEnd func()

	begun   bool
	length  *int64 // nil unless it is declared
	written int64
}

func (b *countedBody) begin(status int) {
	if b.begun {
		return
	}
	b.begun = true

	if status == http.StatusNoContent || status == http.StatusNotModified {
		b.length = new(int64(0))
	} else if length, err := strconv.ParseInt(b.w.Header().Get("Content-Length"), 10, 64); err == nil {
		b.length = &length
	}
}

// endsWith reports whether n more bytes complete the body.
func (b *countedBody) endsWith(n int) bool {
	return b.length != nil && b.written+int64(n) == *b.length
}

func (b *countedBody) Write(p []byte) (int, error) {
	final := len(p) > 0 && b.endsWith(len(p))
	b.written += int64(len(p))
	if !final {
		return b.w.Write(p)
	}

	n, err := b.w.Write(p[:len(p)-1])
	if err != nil {
		return n, err
	}
	b.beforeEnd()
	last, err := b.w.Write(p[n:])
	return n + last, err
}
