//go:build compat

package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/internal/base/filelock"
	"github.com/weirhq/weir/internal/test/harness"
	"github.com/weirhq/weir/internal/tools/invoice"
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

		system := newBilling(t)
		job := &invoice.Job{
			Meter: "calls", Source: endedMonth(false), StateDir: state, Out: io.Discard, Log: io.Discard, Now: time.Now,
			Receiver: &invoice.Endpoint{Client: invoice.NewClient(time.Minute), URL: system.url},
		}
		require.NoError(t, job.Run(t.Context()), dir)
		assert.Equal(t, []string{"reviewed"}, system.customers(), dir)
	}
}

// The release's script works with the current binary. It and weir usage send can take turns on one folder.
func TestTheScriptAndTheCommandRepeatNoTotal(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.Env = append(c.Env, "WEIR_REPORT_INTERVAL=1s")
	run(t, current, "migrate", "--postgres", c.Database)
	control := c.coordinator(t, current, "coordinator")
	file := filepath.Join(t.TempDir(), "policies.yaml")
	require.NoError(t, os.WriteFile(file, []byte("- { id: calls, match: { plan: paid }, key: customer, algorithm: quota, limit: 5/year, soft: true, onStoreFailure: local }"), 0o600))
	c.admin(t, current, control, "policy apply -f "+file)
	node := c.node(t, current, "us-1", control)
	awaitRevision(t, 1, node)

	system := newBilling(t)
	home := t.TempDir()
	env := []string{"HOME=" + home, "STATE_DIR=", "WEIR_SERVER=" + control.URL, "WEIR_TOKEN=" + c.Token}
	script := func() error {
		_, err := system.invoice(t, source, filepath.Dir(current), "", env...)
		return err
	}
	command := func() error {
		cmd := exec.CommandContext(t.Context(), current, "usage", "send", "calls", "--url", system.url)
		cmd.Env = env
		return harness.Run(cmd, io.Discard)
	}
	await := func(job func() error, want ...string) {
		require.EventuallyWithT(t, func(collect *assert.CollectT) {
			assert.NoError(collect, job())
			assert.Equal(collect, want, system.customers())
		}, 2*time.Minute, 200*time.Millisecond)
	}

	require.Equal(t, 1, admitted(t, 1, map[string]string{"plan": "paid", "customer": "first"}, node))
	await(script, "first")
	await(command, "first")

	require.Equal(t, 1, admitted(t, 1, map[string]string{"plan": "paid", "customer": "second"}, node))
	await(command, "first", "second")
	await(script, "first", "second")

	lock, err := filelock.Take(filepath.Join(home, ".local/state/weir/invoice-calls/lock"))
	require.NoError(t, err)
	defer lock.Close()
	require.ErrorContains(t, script(), "another run")
	require.ErrorContains(t, command(), "another run")
}

func (r *recorder) heldInvoice(t *testing.T) {
	state := t.TempDir()
	sent, err := invoiceEndedMonth(t, state)
	require.ErrorContains(t, err, "held back")
	require.Equal(t, []string{"ordinary"}, sent)

	for _, name := range []string{"totals", "answers"} {
		text, err := os.ReadFile(filepath.Join(state, name))
		require.NoError(t, err)
		r.files[invoicePrefix+name] = string(text)
	}
}

// exportedRows is a coordinator with a fixed export. No test can wait for a final row.
type exportedRows string

func endedMonth(toReview bool) exportedRows {
	const row = `{"meter": "calls", "customer": [%q], "period": "month:2026-11", "end": "2026-12-01T00:00:00Z", "overage": 7, "final": true, "toReview": %t}`
	return exportedRows("[" + fmt.Sprintf(row, "ordinary", false) + "," + fmt.Sprintf(row, "reviewed", toReview) + "]")
}

func (e exportedRows) Export(context.Context, string, time.Time, time.Time) ([]byte, []string, error) {
	return []byte(e), nil, nil
}

func (exportedRows) Soft(context.Context, string, time.Time) (bool, error) { return true, nil }

// invoiceEndedMonth runs the release's send-usage.sh with a row to review, and returns the customers whose totals it sent.
func invoiceEndedMonth(t *testing.T, state string) (sent []string, err error) {
	t.Helper()
	programs := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(programs, "weir"), []byte("#!/bin/sh\necho '"+endedMonth(true)+"'\n"), 0o700))

	return newBilling(t).invoice(t, source, programs, state)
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
	return b.customers(), err
}

func (b *billing) customers() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.sent)
}
