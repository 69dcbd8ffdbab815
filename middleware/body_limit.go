package middleware

import (
	"errors"
	"io"
	"net/http"
	"reflect"
	"strings"
	"sync"

	"github.com/felixge/httpsnoop"
)

var maxBytesReaderType = reflect.TypeOf(http.MaxBytesReader(nil, nil, 0))

// keepBodyLimit closes the connection after a request whose body was too large. http.MaxBytesReader
// does that through an unexported method of the server's writer, which no wrapper can pass on.
func keepBodyLimit(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
	if r.ProtoMajor != 1 || r.ContentLength == 0 || !isOpaque(w) {
		return w
	}

	var once sync.Once
	return beforeResponse(w, func(status int) {
		once.Do(func() {
			if bodyWasRefused(r, status) {
				// Exceed a limit on the server's own writer.
				_, _ = io.ReadAll(http.MaxBytesReader(httpsnoop.Unwrap(w), io.NopCloser(strings.NewReader("x")), 0))
			}
		})
	})
}

// bodyWasRefused asks the handler's MaxBytesReader. If that is out of reach, as in a copy of the
// request, the signs are a 413, or a 400 before the body's end. An empty read consumes nothing.
func bodyWasRefused(r *http.Request, status int) bool {
	switch {
	case status == http.StatusRequestEntityTooLarge:
		return true
	case reflect.TypeOf(r.Body) == maxBytesReaderType:
		_, err := r.Body.Read(nil)
		return errors.As(err, new(*http.MaxBytesError))
	case status != http.StatusBadRequest, r.Body == nil, !isOpaque(r.Body):
		return false
	case r.Header.Get("Expect") != "":
		return false // net/http closes the connection if such a body is not read to its end
	case r.ContentLength < 0:
		return true // even an empty read could wait for the next chunk
	default:
		_, err := r.Body.Read(nil)
		return err == nil
	}
}
