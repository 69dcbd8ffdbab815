package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
)

// meter reads the usage from an answer as it passes to the client.
type meter struct {
	io.ReadCloser
	stream bool
	// pending is the current line of a stream, or all of another answer.
	pending []byte

	reported *int64
	events   int64
}

func (m *meter) Read(p []byte) (int, error) {
	n, err := m.ReadCloser.Read(p)
	if m.stream {
		for piece := range bytes.Lines(p[:n]) {
			if m.pending = append(m.pending, piece...); bytes.HasSuffix(piece, []byte("\n")) {
				m.parse()
			}
		}
	} else {
		m.pending = append(m.pending, p[:n]...)
	}
	if err != nil {
		m.parse()
	}
	return n, err
}

// parse decodes the JSON instead of searching it: answers echo fields that the client wrote.
func (m *meter) parse() {
	text, event := bytes.CutPrefix(m.pending, []byte("data:"))
	m.pending = m.pending[:0]
	if event {
		m.events++
	}
	type usage struct {
		Total *int64 `json:"total_tokens"`
	}
	var answer struct {
		Usage    usage
		Response struct{ Usage usage } // events of the Responses API
	}
	if json.Unmarshal(text, &answer) == nil {
		m.reported = cmp.Or(answer.Usage.Total, answer.Response.Usage.Total, m.reported)
	}
}
