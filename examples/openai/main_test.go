package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/embedded"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/test/testenv/guide"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

const (
	chat      = "/v1/chat/completions"
	responses = "/v1/responses"
	capacity  = 100_000
)

type fixture struct {
	node       embedded.Limiter
	forwarder  *forwarder
	proxy, api *httptest.Server
}

func setup(t *testing.T, api http.HandlerFunc) fixture {
	t.Helper()
	inMoney := guide.Read(t, "../../docs/guides/language-model-budgets.md").Section(t, "A budget in money").Blocks(t, "yaml")[1]
	policies, err := quota.Parse(fmt.Appendf([]byte(inMoney+"---\n"),
		`policies: [{id: tokens, key: [apiKey], unit: tokens, capacity: %d, refillPerDay: 30, onStoreFailure: local}]`, capacity))
	require.NoError(t, err)
	f := fixture{node: embedded.New(regional.NewMemory(), policies, prometheus.NewRegistry()), api: httptest.NewServer(api)}
	t.Cleanup(f.api.Close)
	upstream, err := url.Parse(f.api.URL)
	require.NoError(t, err)
	f.forwarder = &forwarder{upstream: upstream, key: "ours"}
	f.proxy = httptest.NewServer(budget(f.node, f.forwarder))
	t.Cleanup(f.proxy.Close)
	return f
}

func priceFile(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "prices.yaml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

func setupWithPrices(t *testing.T, text string, api http.HandlerFunc) fixture {
	t.Helper()
	f := setup(t, api)
	p, err := readPrices(priceFile(t, text))
	require.NoError(t, err)
	f.forwarder.prices = p
	return f
}

// remaining returns what is left of each policy.
func (f fixture) remaining() map[string]int64 {
	attributes := map[string]string{"apiKey": headers.HashAPIKey("customer"), "model": "gpt-4o", "route": "POST /v1/responses"}
	res, _ := f.node.Check(context.Background(), &weirv1.CheckRequest{Attributes: attributes, Look: true})
	left := map[string]int64{}
	for _, d := range res.GetDecisions() {
		left[d.GetPolicy()] = d.GetRemaining()
	}
	return left
}

func (f fixture) post(ctx context.Context, path, body string) (*http.Response, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, f.proxy.URL+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Header = http.Header{"Authorization": {"Bearer customer"}, "X-Api-Key": {"decoy"}, "Openai-Project": {"theirs"}}
	return http.DefaultClient.Do(r)
}

// expectCharged waits for the requests and their settlements.
func (f fixture) expectCharged(t *testing.T, want int64) {
	t.Helper()
	f.proxy.Close()
	f.forwarder.running.Wait()
	assert.Equal(t, want, capacity-f.remaining()["tokens"])
}

func TestBudget(t *testing.T) {
	for _, c := range []struct {
		name, path, request, answer string // "|" splits the answer into writes
		status                      int
		charged                     int64
	}{
		{"plain", chat, `{"max_tokens":900}`, "{\n\"usage\":{\"total_tokens\": 100}}", 200, 100},
		{"streamed", chat, `{"stream":true,"stream_options":{"include_usage":true}}`, "data: {\"usage\":null}\n\n|data: {\"usage\":{\"total_tok|ens\":20|0}}\n\ndata: [DONE]\n\n", 200, 200},
		{"streamed response", responses, `{"stream":true}`, "event: response.completed\r\ndata: {\"response\":{\"usage\":{\"total_tokens\":70}}}\r\n\r\n", 200, 70},
		{"echoed field", responses, `{}`, `{"usage":{"total_tokens":70},"tools":[{"total_tokens":1}]}`, 200, 70},
		{"more than reserved", chat, `{"max_tokens":1}`, `{"usage":{"total_tokens":9999}}`, 200, 9999},
		{"nothing reported", chat, `{"max_tokens":900}`, `{}`, 200, 900},
		{"upstream fails", chat, `{}`, `{"error":"busy"}`, 500, 0},
		{"over budget", chat, `{"max_tokens":1000,"n":101}`, "", 429, 0},
		{"invalid", chat, `{"max_tokens":-1}`, "", 400, 0},
		{"too large", chat, strings.Repeat(" ", 20<<20) + `{}`, "", 413, 0},
		{"unknown route", "/v1/images/generations", `{}`, "", 404, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := setup(t, func(w http.ResponseWriter, r *http.Request) {
				assert.NotEmpty(t, c.answer, "the request must not go upstream")
				assert.Equal(t, "Bearer ours", r.Header.Get("Authorization"))
				assert.Empty(t, r.Header.Get("Openai-Project"))
				if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), `"stream":true`) {
					assert.Equal(t, c.path == chat, strings.Contains(string(body), `"include_usage":true`))
					w.Header().Set("Content-Type", "text/event-stream")
				}
				w.WriteHeader(c.status)
				for piece := range strings.SplitSeq(c.answer, "|") {
					fmt.Fprint(w, piece)
					_ = http.NewResponseController(w).Flush()
				}
			})
			res, err := f.post(t.Context(), c.path, c.request)
			require.NoError(t, err)
			defer res.Body.Close()
			body, _ := io.ReadAll(res.Body)
			assert.Equal(t, c.status, res.StatusCode)
			assert.Contains(t, string(body), strings.ReplaceAll(c.answer, "|", ""))
			f.expectCharged(t, c.charged)
		})
	}
}

func TestABudgetInMoney(t *testing.T) {
	f := setupWithPrices(t, "gpt-4o: { input: 2.50, output: 10 }", llama)
	for request, want := range map[string]string{
		`{"model":"gpt-4o","stream":true}`: `(?s)^200 .*"delta":{}}]}\n\ndata: \[DONE]\n\n$`,
		`{"model":"GPT-4o"}`:               `^400 false .*GPT-4o.* is not offered`,
	} {
		res, err := f.post(t.Context(), chat, request)
		require.NoError(t, err)
		body, err := io.ReadAll(res.Body)
		require.NoError(t, errors.Join(err, res.Body.Close()))
		assert.Regexp(t, want, fmt.Sprintf("%d %s %s", res.StatusCode, res.Header.Get("X-Should-Retry"), body))
	}
	f.expectCharged(t, 40)
	assert.Equal(t, map[string]int64{"tokens": capacity - 40, "spend": 5_000_000 - 38*2.50 - 2*10, "large-model": 99}, f.remaining())

	for text, cause := range map[string]string{
		"{}": "no model", "m: { input: 1 }": "m needs", "m: { input: .nan, output: 1 }": "m needs", "m: { cached: 1 }": "cached",
		"m: { input: 2.5e-6, output: 0.00001 }": "price of a million",
	} {
		_, err := readPrices(priceFile(t, text))
		assert.ErrorContains(t, err, cause)
	}
}

func TestOnlyAShortWaitIsRetried(t *testing.T) {
	for wait, want := range map[int64]string{0: "false", 60: "", 61: "false"} {
		w := httptest.NewRecorder()
		refuse(w, nil, headers.Problem{Status: http.StatusTooManyRequests, RetryAfterSeconds: wait})
		assert.Equal(t, want, w.Header().Get("X-Should-Retry"), wait)
	}
}

func describeOperator(h http.Header) {
	for _, name := range []string{"Openai-Organization", "Openai-Project", "X-Ratelimit-Remaining-Tokens", "Ratelimit", "Set-Cookie"} { //nolint:misspell // the name of a header
		h.Set(name, "operator")
	}
	h.Set("X-Request-Id", "req-1")
}

func TestCustomersDoNotSeeTheOperatorsAccount(t *testing.T) {
	for status, answer := range map[int]string{200: `{}`, 401: `wrong key operator`, 429: `organisation operator is over its limit`} {
		f := setup(t, func(w http.ResponseWriter, _ *http.Request) {
			describeOperator(w.Header())
			http.Error(w, answer, status)
		})
		res, err := f.post(t.Context(), chat, `{}`)
		require.NoError(t, err)
		body, err := io.ReadAll(res.Body)
		require.NoError(t, errors.Join(err, res.Body.Close()))
		assert.Equal(t, status, res.StatusCode)
		assert.True(t, json.Valid(body))
		assert.NotContains(t, fmt.Sprint(res.Header, string(body)), "operator")
		assert.Equal(t, "req-1", res.Header.Get("X-Request-Id"))
	}
}

func TestInterruptedRequests(t *testing.T) {
	t.Run("the client hangs up before the answer", func(t *testing.T) {
		ctx, hangUp := context.WithCancel(t.Context())
		f := setup(t, func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			hangUp()
			<-r.Context().Done()
		})
		_, err := f.post(ctx, chat, `{"max_tokens":900}`) //nolint:bodyclose // there is no response
		require.ErrorIs(t, err, context.Canceled)
		f.expectCharged(t, 900)
	})
	t.Run("the client hangs up before the usage", func(t *testing.T) {
		events := strings.Repeat(`data: {"choices":[{"delta":{"content":"Five tokens at once."}}]}`+"\n\n", 600)
		f := setup(t, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.Header().Set("Content-Type", "text/event-stream")
			fmt.Fprint(w, events)
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		})
		res, err := f.post(t.Context(), chat, `{"stream":true}`)
		require.NoError(t, err)
		_, err = io.CopyN(io.Discard, res.Body, int64(len(events)))
		require.NoError(t, errors.Join(err, res.Body.Close()))
		f.expectCharged(t, 3000)
	})
	t.Run("the proxy is stopped", func(t *testing.T) {
		f := setup(t, llama)
		listener := httptest.NewUnstartedServer(nil).Listener
		f.proxy.URL = "http://" + listener.Addr().String()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		stopped := make(chan error, 1)
		go func() { stopped <- serve(ctx, listener, f.node, f.forwarder) }()
		res, err := f.post(t.Context(), chat, `{"stream":true,"max_tokens":4096,"messages":["12345678"]}`)
		require.NoError(t, err)
		defer res.Body.Close()
		lines := bufio.NewScanner(res.Body)
		for range 2 * (1 + streamedBeforeStall) {
			require.True(t, lines.Scan())
		}
		stop()
		require.NoError(t, <-stopped)
		assert.EqualValues(t, capacity-2-streamedBeforeStall, f.remaining()["tokens"])
	})
	t.Run("the upstream is unreachable", func(t *testing.T) {
		f := setup(t, http.NotFound)
		f.api.Close()
		res, err := f.post(t.Context(), chat, `{}`)
		require.NoError(t, err)
		defer res.Body.Close()
		assert.Equal(t, 502, res.StatusCode)
		f.expectCharged(t, 0)
	})
}

func TestReservation(t *testing.T) {
	image := `"data:image/png;base64,` + strings.Repeat("A", 100_000) + `"`
	for _, c := range []struct {
		path, body string
		want       int64
	}{
		{chat, `{"messages":[{"content":"12345678"}],"max_tokens":null}`, 1002},
		{chat, `{"max_tokens":100,"n":8}`, 800},
		{chat, `{"max_tokens":5e3,"MAX_TOKENS":1,"max_completion_tokens":1}`, 5000},
		{chat, `{"max_tokens":10,"messages":[{"content":[{"type":"image_url","image_url":{"url":` + image + `}}]}]}`, 1510},
		{responses, `{"max_output_tokens":7000,"input":[{"content":[{"type":"input_image","image_url":` + image + `}]}]}`, 8500},
		{responses, `{"max_output_tokens":10,"input":[{"output":{"type":"computer_screenshot","image_url":` + image + `}}]}`, 1510},
		{responses, `{"max_output_tokens":10,"input":[{"type":"image_generation_call","result":` + image + `}]}`, 1510},
		{responses, `{"max_output_tokens":10,"tools":[{"input_image_mask":{"image_url":` + image + `}}]}`, 1510},
		{chat, `{"max_tokens":10,"messages":[{"audio":{"data":` + image + `}}]}`, 1510},
		{"/v1/completions", `{"max_tokens":10,"best_of":2,"prompt":["a","b","c"]}`, 63},
		{"/v1/completions", `{"max_tokens":10,"prompt":[1,2,3]}`, 13},
		{"/v1/embeddings", `{"input":"12345678"}`, 2},
	} {
		got, err := endpoints[c.path].read([]byte(c.body))
		require.NoError(t, err)
		assert.Equal(t, c.want, got.reserved.total(), "%.80s", c.body)
	}
	for body, cause := range map[string]string{
		`null`: "JSON object", `{"max_tokens":9e18}`: "max_tokens", `{"n":"8"}`: "n must", `{"stream":1}`: "stream", `{"background":true}`: "background",
		`{"max_tokens":10000001}`: "max_tokens", `{"best_of":10001}`: "best_of",
	} {
		_, err := endpoints[chat].read([]byte(body))
		assert.ErrorContains(t, err, cause)
	}
}

func FuzzReservation(f *testing.F) {
	f.Add(`{"max_tokens":1e7,"n":1e4,"prompt":["a",[1]],"stream":true,"stream_options":null,"type":[]}`)
	f.Fuzz(func(t *testing.T, body string) {
		if c, err := endpoints[chat].read([]byte(body)); err == nil {
			assert.True(t, c.reserved.total() > 0 && c.reserved.total() < 1<<40, "a node would refuse %d", c.reserved.total())
			assert.True(t, json.Valid(c.body))
		}
	})
}
