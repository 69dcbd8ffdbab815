package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/fetch"
	cdplog "github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// browser is a tab of Chromium. Anything in its console fails the test, except the status of a page that the test checks.
type browser struct {
	t         *testing.T
	tab       context.Context //nolint:containedctx // chromedp identifies a tab by its context
	server    string
	transport http.RoundTripper

	mu        sync.Mutex
	errors    []string
	requested []string
	documents map[network.RequestID]bool
}

func openBrowser(t *testing.T, server string, transport http.RoundTripper) *browser {
	t.Helper()
	program, err := exec.LookPath("chromium-headless-shell") // the same engine, for half the CPU time
	if err != nil {
		program, err = exec.LookPath("chromium")
	}
	if testing.Short() || err != nil && os.Getenv("CI") == "" {
		t.Skip("needs Chromium; make test-long installs it")
	}
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), 9*time.Minute)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(program), chromedp.DisableGPU, chromedp.WSURLReadTimeout(2*time.Minute),
		chromedp.Flag("no-proxy-server", true), chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND"),
		chromedp.Flag("disable-back-forward-cache", true), // a page from there has no response to wait for
		chromedp.Flag("font-render-hinting", "none"), chromedp.WindowSize(1280, 900))...)
	t.Cleanup(cancel)
	b := &browser{t: t, server: server, transport: transport, documents: map[network.RequestID]bool{}}
	b.tab, cancel = chromedp.NewContext(ctx, chromedp.WithListener(b.listen))
	t.Cleanup(func() {
		cancel()
		b.mu.Lock()
		defer b.mu.Unlock()
		assert.Empty(t, b.errors, "the browser's console")
	})
	require.NoError(t, chromedp.Do(b.tab))
	_, err = chromedp.Call(b.tab, fetch.Enable, fetch.EnableParams{})
	require.NoError(t, err)
	return b
}

func (b *browser) listen(event any) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch e := event.(type) {
	case *network.EventRequestWillBeSent:
		b.requested, b.documents[e.RequestID] = append(b.requested, e.Request.URL), e.Type == network.ResourceTypeDocument
	case *fetch.EventRequestPaused:
		go b.relay(e)
	case *runtime.EventExceptionThrown:
		b.errors = append(b.errors, fmt.Sprintf("%+v", e.ExceptionDetails.Exception))
	case *cdplog.EventEntryAdded:
		if e.Entry.Level != "verbose" && !b.documents[e.Entry.NetworkRequestID] {
			b.errors = append(b.errors, e.Entry.Text+" "+e.Entry.URL)
		}
	}
}

// relay carries a request for Chromium, which would abort its own connections
// whenever another test's container adds a network interface.
func (b *browser) relay(e *fetch.EventRequestPaused) {
	// Either call fails only when the page has been left.
	answer, err := b.roundTrip(e)
	if err != nil {
		slog.Warn("the browser's request has failed", "url", e.Request.URL, "error", err)
		_, _ = chromedp.Call(b.tab, fetch.FailRequest, fetch.FailRequestParams{RequestID: e.RequestID, ErrorReason: network.ErrorReasonFailed})
	} else {
		_, _ = chromedp.Call(b.tab, fetch.FulfillRequest, answer)
	}
}

func (b *browser) roundTrip(e *fetch.EventRequestPaused) (answer fetch.FulfillRequestParams, err error) {
	if !strings.HasPrefix(e.Request.URL, b.server+"/") {
		return answer, errors.New("the page asks another host")
	}
	var body bytes.Buffer
	for _, part := range e.Request.PostDataEntries {
		body.Write(part.Bytes)
	}
	r, err := http.NewRequestWithContext(b.tab, e.Request.Method, e.Request.URL, &body)
	if err != nil {
		return answer, err
	}
	for name, value := range e.Request.Headers {
		r.Header.Set(name, fmt.Sprint(value))
	}
	response, err := b.transport.RoundTrip(r)
	if err != nil {
		return answer, err
	}
	defer func() { _ = response.Body.Close() }()
	answer.RequestID, answer.ResponseCode = e.RequestID, int64(response.StatusCode)
	for name := range response.Header {
		answer.ResponseHeaders = append(answer.ResponseHeaders, &fetch.HeaderEntry{Name: name, Value: response.Header.Get(name)})
	}
	answer.Body, err = io.ReadAll(response.Body)
	return answer, err
}

// urls returns all URLs that the tab has requested.
func (b *browser) urls() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return strings.Join(b.requested, "\n")
}

func inTab[T any](b *browser, action chromedp.Action[T]) T {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.tab, time.Minute)
	defer cancel()
	result, err := chromedp.Run(ctx, action)
	require.NoError(b.t, err)
	return result
}

func (b *browser) navigate(status int, action chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.tab, time.Minute)
	defer cancel()
	response, err := chromedp.RunResponse(ctx, action)
	require.NoError(b.t, err)
	require.EqualValues(b.t, status, response.Status, b.text("body"))
	assert.Equal(b.t, 1, b.count("script"), "users' text must stay text")
}

func (b *browser) open(page string) {
	b.t.Helper()
	b.navigate(http.StatusOK, chromedp.Navigate(b.server+"/console/"+page))
}

// clickOn finds and clicks a visible element in one step, so that a live update cannot come between.
func clickOn(selector string) chromedp.Action[chromedp.Void] {
	return chromedp.Evaluate[chromedp.Void](fmt.Sprintf(`[...document.querySelectorAll(%q)].find(e => e.checkVisibility()).click()`, selector))
}

// awaitVisible is for a page that has got no answer from a busy node. Its next live update has the element.
func (b *browser) awaitVisible(selector string) {
	b.t.Helper()
	visible := chromedp.Evaluate[bool](fmt.Sprintf(`[...document.querySelectorAll(%q)].some(e => e.checkVisibility())`, selector))
	await(b.t, func(c *assert.CollectT) {
		assert.True(c, inTab(b, visible), "%s is not in: %s", selector, b.text("body"))
	})
}

func (b *browser) click(selector string) {
	b.t.Helper()
	b.awaitVisible(selector)
	inTab(b, clickOn(selector))
}

// follow clicks a link or button that leads to another page.
func (b *browser) follow(selector string) {
	b.t.Helper()
	b.awaitVisible(selector)
	b.navigate(http.StatusOK, clickOn(selector))
}

func (b *browser) fill(selector, text string) {
	b.t.Helper()
	inTab(b, chromedp.Evaluate[string](fmt.Sprintf(`document.querySelector(%q).value = %q`, selector, text)))
}

func (b *browser) text(selector string) string {
	b.t.Helper()
	return inTab(b, chromedp.Evaluate[string](fmt.Sprintf(`[...document.querySelectorAll(%q)].map(e => e.value ?? e.innerText ?? e.textContent).join("\n")`, selector)))
}

func (b *browser) count(selector string) int {
	b.t.Helper()
	return inTab(b, chromedp.Evaluate[int](fmt.Sprintf(`document.querySelectorAll(%q).length`, selector)))
}

// await waits for a live update to show a text.
func (b *browser) await(selector, text string) {
	b.t.Helper()
	await(b.t, func(c *assert.CollectT) { assert.Contains(c, b.text(selector), text) })
}

// signIn uses only the keyboard.
func (b *browser) signIn(status int, token string) {
	b.t.Helper()
	b.fill("[name=token]", token)
	b.navigate(status, chromedp.SendKeys(chromedp.CSS("[name=token]"), "\r"))
}
