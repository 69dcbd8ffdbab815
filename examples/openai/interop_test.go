//go:build interop

package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestInteropOfficialClient(t *testing.T) {
	answers := map[string]string{
		chat:             `{"choices":[{"message":{"content":"Hello"}}],"usage":{"total_tokens":1}}`,
		"/v1/embeddings": `{"data":[{"embedding":[0.5]}],"usage":{"total_tokens":20}}`,
		"/v1/models":     `{"data":[{"id":"m"}]}`,
	}
	streams := map[string][]string{
		chat:      {`{"choices":[{"delta":{"content":"Hel"}}]}`, `{"choices":[{"delta":{"content":"lo"}}]}`, `{"choices":[],"usage":{"total_tokens":300}}`, `[DONE]`},
		responses: {`{"type":"response.completed","response":{"usage":{"total_tokens":4000}}}`},
	}
	f := setup(t, func(w http.ResponseWriter, r *http.Request) {
		assert.Empty(t, r.Header.Get("Openai-Organization")) //nolint:misspell // the name of a header
		var request struct{ Stream bool }
		_ = json.NewDecoder(r.Body).Decode(&request) // a GET has no body
		describeOperator(w.Header())
		if !request.Stream {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, answers[r.URL.Path])
			return
		}
		w.Header().Set("Content-Type", "text/event-stream")
		for _, event := range streams[r.URL.Path] {
			fmt.Fprintf(w, "data: %s\n\n", event)
			_ = http.NewResponseController(w).Flush()
		}
	})
	client := exec.CommandContext(t.Context(), "python3", "testdata/client.py", f.proxy.URL)
	client.Env, client.Stderr = append(os.Environ(), "no_proxy=*"), t.Output()
	out, err := client.Output()
	require.NoError(t, err, "%s", out)
	assert.Equal(t, `chat: Hello
headers: content-length content-type date ratelimit ratelimit-policy x-request-id
stream: Hello
screenshot: response.completed
embedding: [0.5]
models: m
invalid: INVALID_REQUEST
over budget: RATE_LIMITED True
`, string(out))
	f.expectCharged(t, 4321)
}
