package main

import (
	"bufio"
	"bytes"
	"cmp"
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
}

// watch makes the meter the body of an answer.
func (m *meter) watch(res *http.Response) {
	body := bufio.NewReader(res.Body)
	m.next = func() ([]byte, error) {
		all, err := io.ReadAll(body)
		return all, cmp.Or(err, io.EOF)
	}
	if strings.HasPrefix(res.Header.Get("Content-Type"), "text/event-stream") {
		m.next = func() ([]byte, error) { return body.ReadBytes('\n') }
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
		Choices []struct{ Delta, Text any }
		// Events of the Responses API have these.
		Response struct{ Usage report }
		Delta    any
	}
	if json.Unmarshal(text, &answer) != nil {
		return false
	}
	m.streamed += deltaTokens(answer.Delta)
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
func deltaTokens(delta any) int64 {
	const longestToken = 16 // bytes
	if fields, ok := delta.(map[string]any); ok {
		delete(fields, "role")
	}
	tokens := inputTokens(delta)
	if tokens <= longestToken/bytesPerToken {
		return min(tokens, 1)
	}
	return tokens
}
