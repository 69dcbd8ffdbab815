package quota

import (
	"fmt"
	"strings"

	"github.com/agnivade/levenshtein"
)

// Problem is one fault of a document.
type Problem struct {
	// Line and Column count from 1. They are 0 when the policies did not come as text.
	Line, Column int
	// Path of the field, such as policies[2].capacity.
	Path string
	// Reason says what is wrong, and Remedy what to do.
	Reason, Remedy string
	// File is the name of the file, if the policies came from one.
	File string
}

func (p Problem) String() string {
	text := p.Reason + "; " + p.Remedy
	if p.Path != "" {
		text = p.Path + ": " + text
	}
	switch { // as compilers write it, so that editors find the place
	case p.File != "" && p.Line > 0:
		return fmt.Sprintf("%s:%d:%d: %s", p.File, p.Line, p.Column, text)
	case p.File != "":
		return p.File + ": " + text
	case p.Line > 0:
		return fmt.Sprintf("%d:%d: %s", p.Line, p.Column, text)
	}
	return text
}

// InvalidError holds everything that is wrong with a document. It is an ErrInvalid.
type InvalidError struct{ Problems []Problem }

func (e *InvalidError) Error() string {
	lines := make([]string, len(e.Problems))
	for i, p := range e.Problems {
		lines[i] = p.String()
	}
	return strings.Join(lines, "\n")
}

// Unwrap makes errors.Is(err, ErrInvalid) hold.
func (e *InvalidError) Unwrap() error { return ErrInvalid }

func invalid(problems []Problem) error {
	if len(problems) == 0 {
		return nil
	}
	return &InvalidError{problems}
}

// nearest returns the known name that a misspelt name most likely stands for, or "".
func nearest(name string, known []string) (near string) {
	plain := strings.NewReplacer("_", "", "-", "", " ", "").Replace(strings.ToLower(clip(name)))
	best := 1 + max(1, len(plain)/3)
	for _, k := range known {
		if d := levenshtein.ComputeDistance(plain, strings.ToLower(strings.ReplaceAll(k, "-", ""))); d < best {
			near, best = k, d
		}
	}
	return near
}

func advice(near string, known []string) string {
	if near != "" {
		return "did you mean " + near + "?"
	}
	return "use one of " + strings.Join(known, ", ")
}

// clip shortens a user's text for a message.
func clip(text string) string {
	const most = 100
	if len(text) <= most {
		return text
	}
	return strings.ToValidUTF8(text[:most], "") + "..."
}
