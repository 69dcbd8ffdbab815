//go:build interop

package main

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestInteropOfficialClients(t *testing.T) {
	for program, c := range map[string]struct {
		script, want string
		charged      int64
	}{
		"python3": {"client.py", `chat: Hello!
headers: content-length content-type date ratelimit ratelimit-policy x-request-id
stream: Hello!
usage: 40
completion: None length
screenshot: response.output_text.delta response.completed
embedding: [0.5]
models: m
invalid: INVALID_REQUEST
over budget: RATE_LIMITED True
Error code: 402 - Your budget is used up. https://example.com/billing
`, 5*40 + 38},
		"node": {"client.cjs", `stream: Hello!
rate_limit_error: 429 Try again later.
insufficient_quota: 402 Your budget is used up. https://example.com/billing
`, 40 + 3 + streamedBeforeStall},
	} {
		t.Run(program, func(t *testing.T) {
			f := setupWithPrices(t, "{ m: { input: 0, output: 1 }, large: { input: 1, output: 5000 } }", func(w http.ResponseWriter, r *http.Request) {
				assert.Empty(t, r.Header.Get("Openai-Organization")) //nolint:misspell // the name of a header
				describeOperator(w.Header())
				llama(w, r)
			})
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // an SDK that retries would sleep for days
			defer cancel()
			client := exec.CommandContext(ctx, program, "testdata/"+c.script, f.proxy.URL)
			client.Env = append(os.Environ(), "no_proxy=*")
			client.Stderr = t.Output()
			out, err := client.Output()
			require.NoError(t, err, "%s", out)
			assert.Equal(t, c.want, string(out))
			f.expectCharged(t, c.charged)
		})
	}
}
