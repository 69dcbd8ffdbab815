package main

import (
	"fmt"
	"io"
	"sync"
	"unicode"
	"unicode/utf8"
)

// controls reports whether a terminal would obey a character instead of showing it.
func controls(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// appendEscaped writes a rune in a form that is also valid inside the quoted strings of JSON and YAML.
func appendEscaped(out []byte, r rune) []byte { return fmt.Appendf(out, `\u%04x`, r) }

// cell escapes text for one cell of a table, where a tab or a line break could forge a column or a row.
func cell(text string) string {
	out := make([]byte, 0, len(text))
	for _, r := range text {
		switch {
		case r == '\n':
			out = append(out, `\n`...)
		case controls(r):
			out = appendEscaped(out, r)
		default:
			out = utf8.AppendRune(out, r)
		}
	}
	return string(out)
}

// textWriter escapes control characters other than tabs and line ends. All output of commands passes through one,
// except the carriage returns of showProgress.
type textWriter struct {
	to io.Writer

	mu sync.Mutex
	// partial is the start of a character, or of a CRLF, that the next write completes.
	partial []byte
}

func (w *textWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.partial = append(w.partial, p...)
	text, out := w.partial, make([]byte, 0, len(w.partial))
	for utf8.FullRune(text) && string(text) != "\r" {
		r, size := utf8.DecodeRune(text)
		text = text[size:]
		if layout := r == '\n' || r == '\t' || r == '\r' && text[0] == '\n'; controls(r) && !layout {
			out = appendEscaped(out, r)
		} else {
			out = utf8.AppendRune(out, r)
		}
	}
	w.partial = append(w.partial[:0], text...)
	if _, err := w.to.Write(out); err != nil {
		return 0, err
	}
	return len(p), nil
}

// showProgress shows a line on a terminal's standard error until erase is called. A file or pipe gets nothing.
func (c *cli) showProgress(line string) (erase func()) {
	if !c.errIsTerminal {
		return func() {}
	}
	terminal, line := c.root.ErrOrStderr(), cell(line) // c.err would escape the carriage returns
	fmt.Fprint(terminal, line)
	return func() { fmt.Fprintf(terminal, "\r%*s\r", utf8.RuneCountInString(line), "") }
}

// dataWriter returns a writer for exports, which reach files and pipes unchanged.
func dataWriter(out io.Writer) io.Writer {
	if isTerminal(out) {
		return &textWriter{to: out}
	}
	return out
}
