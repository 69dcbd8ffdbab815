//go:build compat

package compat

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/test/harness"
)

// invoicePrefix begins the names that the state files of send-usage.sh have in a recording.
const invoicePrefix = "invoice."

// The current job takes over a release's state. It repeats no total, and sends the held one after its review.
func TestRecordedInvoicesAreSentOnce(t *testing.T) {
	t.Parallel()
	totals, err := filepath.Glob(recordingsDir + "/*/" + invoicePrefix + "totals")
	require.NoError(t, err)
	require.NotEmpty(t, totals)

	for _, file := range totals {
		dir := filepath.Dir(file)
		state := t.TempDir()
		for _, name := range []string{"totals", "answers"} {
			require.NoError(t, os.WriteFile(filepath.Join(state, name), []byte(readRecorded(t, dir, invoicePrefix+name)), 0o600))
		}

		sent, err := invoiceEndedMonth(t, "../../..", state, false)
		require.NoError(t, err, dir)
		assert.Equal(t, []string{"reviewed"}, sent, dir)
	}
}

func (r *recorder) heldInvoice(t *testing.T) {
	state := t.TempDir()
	sent, err := invoiceEndedMonth(t, source, state, true)
	require.ErrorContains(t, err, "held back")
	require.Equal(t, []string{"ordinary"}, sent)

	for _, name := range []string{"totals", "answers"} {
		text, err := os.ReadFile(filepath.Join(state, name))
		require.NoError(t, err)
		r.files[invoicePrefix+name] = string(text)
	}
}

// invoiceEndedMonth runs the send-usage.sh of a checkout, and returns the customers whose totals it sent.
// No test can wait for a final row, so a script prints the export.
func invoiceEndedMonth(t *testing.T, checkout, state string, toReview bool) (sent []string, err error) {
	t.Helper()
	const row = `{"meter": "calls", "customer": [%q], "period": "month:2026-11", "end": "2026-12-01T00:00:00Z", "overage": 7, "final": true, "toReview": %t}`
	export := "[" + fmt.Sprintf(row, "ordinary", false) + "," + fmt.Sprintf(row, "reviewed", toReview) + "]"
	programs := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(programs, "weir"), []byte("#!/bin/sh\necho '"+export+"'\n"), 0o700))

	var mu sync.Mutex
	billing := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var total struct{ Customer string }
		assert.NoError(t, json.NewDecoder(r.Body).Decode(&total))

		mu.Lock()
		defer mu.Unlock()
		sent = append(sent, total.Customer)
	}))

	job := exec.CommandContext(t.Context(), "bash", filepath.Join(checkout, "examples/invoice/send-usage.sh"))
	job.Env = []string{"PATH=" + programs + ":" + os.Getenv("PATH"), "BILLING_URL=" + billing.URL, "STATE_DIR=" + state}
	_, err = harness.Output(job)
	billing.Close()
	return sent, err
}
