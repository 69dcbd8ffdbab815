package main

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"strconv"

	"github.com/weirhq/weir/middleware"
)

const replayHeader = "Idempotent-Replayed"

var cookies = []string{"a=1", "b=2"}

// work does one step, which goes on if the caller hangs up.
//
//nolint:gosec // the test names its own server
func work(r *http.Request) ([]byte, error) {
	if calls, _ := strconv.ParseInt(r.Header.Get("X-Calls"), 10, 64); calls > 0 {
		if err := middleware.Settle(r.Context(), costOf(calls)); err != nil {
			return nil, err
		}
	}

	step, err := http.NewRequestWithContext(context.WithoutCancel(r.Context()), http.MethodGet, os.Getenv("WORK")+"/"+userOf(r), http.NoBody)
	if err != nil {
		return nil, err
	}

	response, err := http.DefaultClient.Do(step)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()

	if response.StatusCode != http.StatusOK {
		return nil, errors.New("the work failed")
	}
	return io.ReadAll(response.Body)
}

func mustWork(r *http.Request) []byte {
	result, err := work(r)
	if err != nil {
		panic(err) //nolint:forbidigo // the test wants an unhandled error
	}
	return result
}

// stream sends the headers, and then the result of each step.
func stream(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/sized" {
		w.Header().Set("Content-Length", "4")
	}
	w.WriteHeader(http.StatusOK)

	for r.Context().Err() == nil {
		_ = http.NewResponseController(w).Flush()
		chunk := mustWork(r)
		if len(chunk) == 0 {
			return
		}
		_, _ = w.Write(chunk) //nolint:gosec // the test that calls this app also supplies the chunk
	}
}
