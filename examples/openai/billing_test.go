package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// ask returns an answer's status, advice and body in one line, or why there is none.
func (f fixture) ask(t *testing.T, request string) string {
	t.Helper()
	res, err := f.post(t.Context(), chat, request)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	body, _ := io.ReadAll(res.Body) // some answers break off
	return fmt.Sprintf("%d retry=%s after=%s %s", res.StatusCode, res.Header.Get("X-Should-Retry"), res.Header.Get("Retry-After"), body)
}

func TestAProviderThatFailsBeforeAnyOutputCostsNothing(t *testing.T) {
	const (
		ok     = "HTTP/1.1 200 OK\r\n"
		events = ok + "Content-Type: text/event-stream\r\n\r\n"
	)
	for name, c := range map[string]struct {
		stream  bool
		sent    string
		charged int64
	}{
		"no answer":         {false, "", 0},
		"no stream":         {true, "", 0},
		"no body":           {false, ok + "\r\n", 0},
		"half a body":       {false, ok + "Content-Length: 99\r\n\r\n{", 0},
		"an error with 200": {false, ok + "\r\n" + `{"error":{}}`, 0},
		"only a role":       {true, events + `data: {"choices":[{"delta":{"role":"assistant","content":""}}]}`, 0},
		"some output":       {true, events + `data: {"choices":[{"delta":{"content":"Hi"}}]}`, 2 + 1},
	} {
		t.Run(name, func(t *testing.T) {
			f := setup(t, func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				conn, _, err := http.NewResponseController(w).Hijack()
				if assert.NoError(t, err) {
					_, err = io.WriteString(conn, c.sent)
					assert.NoError(t, errors.Join(err, conn.Close()))
				}
			})
			f.ask(t, fmt.Sprintf(`{"stream":%t,"messages":["12345678"]}`, c.stream))
			f.expectCharged(t, c.charged)
		})
	}
}

func TestAStreamThatItsClientCloses(t *testing.T) {
	const input = 2
	long := strings.Repeat("A", 32_000)
	for name, c := range map[string]struct {
		event   string
		charged int64
	}{
		"error":             {`{"error":{"message":"overloaded"}}`, 0},
		"error event":       {`{"type":"error"}`, 0},
		"failed response":   {`{"type":"response.failed","response":{"usage":null}}`, 0},
		"no output yet":     {`{"type":"response.created","error":null}`, input},
		"audio":             {`{"choices":[{"delta":{"audio":{"data":"` + long + `"}}}]}`, input + 10},
		"audio in response": {`{"type":"response.audio.delta","delta":"` + long + `"}`, input + 10},
		"over the maximum":  {`{"choices":[{"delta":{"content":"` + long + `"}}]}`, input + 500},
	} {
		t.Run(name, func(t *testing.T) {
			events := strings.Repeat("data: "+c.event+"\n\n", 10)
			f := setup(t, func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				w.Header().Set("Content-Type", "text/event-stream")
				fmt.Fprint(w, events)
				_ = http.NewResponseController(w).Flush()
				<-r.Context().Done()
			})

			res, err := f.post(t.Context(), chat, `{"stream":true,"max_tokens":500,"messages":["12345678"]}`)
			require.NoError(t, err)
			_, err = io.CopyN(io.Discard, res.Body, int64(len(events)))
			require.NoError(t, errors.Join(err, res.Body.Close()))
			f.expectCharged(t, c.charged)
		})
	}
}

func TestAReservedBudgetIsNotUsedUp(t *testing.T) {
	for policy, c := range map[string]struct{ fitsOnce, tooMuch, refusal string }{
		"spend":  {`{"model":"large","max_tokens":3000}`, `{"model":"large","max_tokens":4999}`, "^402 retry=false .*used up"},
		"tokens": {`{"model":"free","max_tokens":60000}`, `{"model":"free","max_tokens":99990}`, "^429 retry=false"},
	} {
		t.Run(policy, func(t *testing.T) {
			finished := make(chan struct{})
			finish := sync.OnceFunc(func() { close(finished) })
			defer finish()
			f := setupWithPrices(t, "{ large: { input: 0, output: 1000 }, free: { input: 0, output: 0 } }", func(w http.ResponseWriter, r *http.Request) {
				<-finished
				llama(w, r)
			})
			answers := make(chan string, 4)
			askFourTimes := func(request string) {
				for range 4 {
					go func() { answers <- f.ask(t, request) }()
				}
			}
			awaitSettlement := func() {
				f.proxy.Close()
				f.forwarder.running.Wait()
				f.proxy = httptest.NewServer(f.proxy.Config.Handler)
				t.Cleanup(f.proxy.Close)
			}

			askFourTimes(c.fitsOnce)
			for range 3 {
				assert.Regexp(t, "^429 retry= after=2 .*reserved.*"+policy, <-answers)
			}
			finish()
			assert.Regexp(t, "^200", <-answers)
			awaitSettlement()

			askFourTimes(c.tooMuch)
			for range 4 {
				assert.Regexp(t, c.refusal, <-answers)
			}
			assert.Regexp(t, "^200", f.ask(t, c.fitsOnce))
			f.expectCharged(t, 2*40)
		})
	}
}

func TestOptionsWithoutAPriceAreRefused(t *testing.T) {
	inMoney := setupWithPrices(t, "m: { input: 1, output: 1 }", llama)
	inTokens := setup(t, llama)
	for option, want := range map[string]string{
		`"service_tier":"priority"`:                           "^400 .*service_tier",
		`"web_search_options":{}`:                             "^400 .*web_search_options",
		`"prompt":{"id":"p"}`:                                 "^400 .*stored prompt",
		`"tools":[{"type":"function"},{"type":"web_search"}]`: "^400 .*web_search",
		`"tools":[{"type":"function"}],"service_tier":"auto"`: "^200",
	} {
		request := `{"model":"m",` + option + `}`
		assert.Regexp(t, want, inMoney.ask(t, request))
		assert.Regexp(t, "^200", inTokens.ask(t, request))
	}
	inMoney.expectCharged(t, 40)
}
