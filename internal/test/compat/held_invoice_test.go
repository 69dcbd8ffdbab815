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
	"slices"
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

	return newBilling(t).invoice(t, checkout, programs, state)
}

// billing is a billing system that accepts every total.
type billing struct {
	url string

	mu   sync.Mutex
	sent []string
}

func newBilling(t *testing.T) *billing {
	t.Helper()
	b := &billing{}
	endpoint := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var total struct{ Customer string }
		assert.NoError(t, json.NewDecoder(r.Body).Decode(&total))

		b.mu.Lock()
		defer b.mu.Unlock()
		b.sent = append(b.sent, total.Customer)
	}))
	t.Cleanup(endpoint.Close)
	b.url = endpoint.URL
	return b
}

// invoice runs the send-usage.sh of a checkout with the weir in programs, and returns the customers of all runs so far.
func (b *billing) invoice(t *testing.T, checkout, programs, state string, env ...string) (sent []string, err error) {
	t.Helper()
	job := exec.CommandContext(t.Context(), "bash", filepath.Join(checkout, "examples/invoice/send-usage.sh"))
	job.Env = append([]string{"PATH=" + programs + ":" + os.Getenv("PATH"), "BILLING_URL=" + b.url, "STATE_DIR=" + state}, env...)
	_, err = harness.Output(job)

	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.sent), err
}
