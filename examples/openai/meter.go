package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
)

// meter reads the usage from an answer as it passes to the client.
type meter struct {
	io.Closer
	call call
	// next returns a line of a stream, or all of another answer. The client has yet to read pending, and then err.
	next    func() ([]byte, error)
	pending []byte
	err     error

	reported *usage
	// streamed estimates the output tokens so far.
	streamed int64
	// failed says that the provider sent an error or stopped sending. It matters only without reported usage.
	failed bool
}

// estimate is the usage of an answer that ended without reporting any.
func (m *meter) estimate() usage {
	used := usage{m.call.reserved.input, m.streamed}
	if m.call.hasMaximum {
		used.output = min(used.output, m.call.reserved.output)
	}
	return used
}

// watch makes the meter the body of an answer.
func (m *meter) watch(ctx context.Context, res *http.Response) {
	m.failed = res.StatusCode >= http.StatusBadRequest
	noteEnd := func(text []byte, err error) ([]byte, error) {
		if err != nil && ctx.Err() == nil {
			m.failed = true
		}
		return text, err
	}

	body := bufio.NewReader(res.Body)
	m.next = func() ([]byte, error) {
		all, err := noteEnd(io.ReadAll(body))
		m.failed = m.failed || (err == nil && len(all) == 0)
		return all, cmp.Or(err, io.EOF)
	}
	if strings.HasPrefix(res.Header.Get("Content-Type"), "text/event-stream") {
		m.next = func() ([]byte, error) { return noteEnd(body.ReadBytes('\n')) }
		res.Header.Del("Content-Length")
	}
	m.Closer = res.Body
	res.Body = m
}

func (m *meter) Read(p []byte) (int, error) {
	for len(m.pending) == 0 {
		if m.err != nil {
			return 0, m.err
		}
		m.pending, m.err = m.next()
		text, event := bytes.CutPrefix(m.pending, []byte("data:"))
		if onlyUsage := m.parse(text); onlyUsage && event && m.call.hideUsage {
			m.pending, m.err = m.next()
			m.pending = bytes.TrimLeft(m.pending, "\r\n") // the empty line that ends the event
		}
	}
	n := copy(p, m.pending)
	m.pending = m.pending[n:]
	return n, nil
}

// parse decodes the JSON instead of searching it: answers echo fields that the client wrote.
func (m *meter) parse(text []byte) (onlyUsage bool) {
	type report struct {
		Total  *int64 `json:"total_tokens"`
		Prompt int64  `json:"prompt_tokens"`
		Input  int64  `json:"input_tokens"`
	}
	var answer struct {
		Usage   report
		Error   any
		Choices []struct{ Delta, Text any }
		// Events of the Responses API have these.
		Response struct{ Usage report }
		Delta    any
		Type     string
	}
	if json.Unmarshal(text, &answer) != nil {
		return false
	}
	if answer.Error != nil || answer.Type == "error" || answer.Type == "response.failed" {
		m.failed = true
	}

	if strings.HasSuffix(answer.Type, "audio.delta") {
		m.streamed++
	} else {
		m.streamed += deltaTokens(answer.Delta)
	}
	for _, choice := range answer.Choices {
		m.streamed += deltaTokens(choice.Delta) + deltaTokens(choice.Text)
	}

	r := cmp.Or(answer.Usage, answer.Response.Usage)
	if r.Total == nil {
		return false
	}
	input := min(cmp.Or(r.Prompt, r.Input, m.call.reserved.input), *r.Total)
	m.reported = &usage{input, *r.Total - input}
	return len(answer.Choices) == 0
}

// deltaTokens estimates the tokens of a stream's event. Most servers send one at a time, so a short text counts as one.
// So does a piece of audio, whatever the size of its encoding.
func deltaTokens(delta any) int64 {
	const longestToken = 16 // bytes
	if fields, ok := delta.(map[string]any); ok {
		delete(fields, "role")
		if audio, ok := fields["audio"].(map[string]any); ok {
			return max(1, deltaTokens(audio["transcript"])+deltaTokens(fields["content"]))
		}
	}
	tokens := inputTokens(delta)
	if tokens <= longestToken/bytesPerToken {
		return min(tokens, 1)
	}
	return tokens
}
