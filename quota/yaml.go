package quota

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// Limits of one policy file or API request. An alias counts as a copy of its anchor.
const (
	// MaxFileBytes bounds the size of a file, and of all its names and values.
	MaxFileBytes = 8 << 20
	// maxValues bounds names, values, lists and mappings. A typical policy has 20.
	maxValues = 500_000
	maxDepth  = 32
)

// applyInParts says more than to split the file, since one apply sends its files in one request.
const applyInParts = "split it into files of a few thousand policies, and apply each with its own command, without --replace"

var (
	tooManyBytes  = Problem{Reason: fmt.Sprintf("is larger than %d MiB, with aliases expanded", MaxFileBytes>>20), Remedy: applyInParts}
	tooManyValues = Problem{Reason: fmt.Sprintf("has more than %d values, with aliases expanded", maxValues), Remedy: applyInParts}
	tooDeep       = Problem{Reason: fmt.Sprintf("is nested more than %d levels deep, with aliases expanded", maxDepth), Remedy: "check for an anchor that refers to itself"}
)

// size measures input against the limits.
type size struct{ values, bytes int }

func (s *size) count(text string, depth int) *Problem {
	s.values++
	s.bytes += len(text)
	switch {
	case s.values > maxValues:
		return &tooManyValues
	case s.bytes > MaxFileBytes:
		return &tooManyBytes
	case depth > maxDepth:
		return &tooDeep
	}
	return nil
}

// measure follows aliases without copying them, and stops at the first limit that is exceeded.
func (s *size) measure(n *yaml.Node, depth int) *Problem {
	n = dealias(n)
	problem := s.count(n.Value, depth)
	for i := 0; problem == nil && i < len(n.Content); i++ {
		problem = s.measure(n.Content[i], depth+1)
	}
	return problem
}

func dealias(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// loadYAML returns the documents of a file that are not empty; there is at least one.
func loadYAML(text string) ([]*yaml.Node, *Problem) {
	if problem := checkText(text); problem != nil {
		return nil, problem
	}
	loader, err := yaml.NewLoader(strings.NewReader(text))
	if err != nil {
		return nil, syntaxProblem(text, err)
	}
	var roots []*yaml.Node
	var total size
	for {
		var doc yaml.Node
		if err := loader.Load(&doc); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return nil, syntaxProblem(text, err)
		}
		if problem := total.measure(&doc, 0); problem != nil {
			return nil, problem
		}
		if root := dealias(doc.Content[0]); root.ShortTag() != "!!null" {
			roots = append(roots, root)
		}
	}
	if len(roots) == 0 { // possibly a truncated file, which must not remove all policies
		return nil, &Problem{Line: 1, Column: 1, Reason: "the file is empty", Remedy: "write [] if that is intended"}
	}
	return roots, nil
}

// checkText finds problems before the YAML parser spends memory on the text.
func checkText(text string) *Problem {
	if len(text) > MaxFileBytes {
		return &tooManyBytes
	}
	separators := 0
	for _, s := range []string{",", "[", "{", ": ", ":\n", "- ", "-\n"} {
		separators += strings.Count(text, s)
	}
	if separators > maxValues {
		return &tooManyValues
	}
	isUTF16 := strings.HasPrefix(text, "\xfe\xff") || strings.HasPrefix(text, "\xff\xfe") && !strings.HasPrefix(text, "\xff\xfe\x00\x00")
	if isUTF16 {
		return nil
	}
	number := 0
	for line := range strings.Lines(text) {
		if number++; !utf8.ValidString(line) || strings.Contains(line, "\x00") {
			return &Problem{Line: number, Column: 1, Reason: "the encoding is neither UTF-8 nor UTF-16 with a byte order mark", Remedy: "save the file as UTF-8"}
		}
		if number == 1 && strings.HasPrefix(line, "//") {
			return &Problem{Line: 1, Column: 1, Reason: "// does not start a comment", Remedy: "use # instead"}
		}
	}
	return nil
}

func syntaxProblem(text string, err error) *Problem {
	p := &Problem{Line: 1, Column: 1, Reason: err.Error(), Remedy: "correct the YAML: check the indentation, and quote values that contain { } [ ] or start with *"}
	if e, ok := errors.AsType[*yaml.LoadError](err); ok {
		p.Line, p.Column, p.Reason = max(1, e.Mark.Line), max(1, e.Mark.Column), strings.TrimPrefix(e.Message, "yaml: ")
	}
	switch { // common in pasted text
	case strings.Contains(text, "```"):
		p.Remedy = "remove the ``` lines"
	case strings.Contains(text, "\u00a0"):
		p.Remedy = "replace the no-break spaces (U+00A0) with plain ones"
	case strings.Contains(text, "\n\t"):
		p.Remedy = "indent with spaces, not tabs"
	}
	return p
}

// node converts a decoded JSON value, so that the API and files share one decoder.
func (s *size) node(value any, depth int) (*yaml.Node, *Problem) {
	n := &yaml.Node{Kind: yaml.ScalarNode}
	var children []any
	switch v := value.(type) {
	case nil:
		n.Tag = "!!null"
	case string:
		n.Tag, n.Value = "!!str", v
	case bool:
		n.Value = strconv.FormatBool(v)
	case float64:
		n.Value = strconv.FormatFloat(v, 'f', -1, 64)
	case []any:
		n.Kind, children = yaml.SequenceNode, v
	case map[string]any:
		n.Kind = yaml.MappingNode
		for _, name := range slices.Sorted(maps.Keys(v)) {
			children = append(children, name, v[name])
		}
	default: // a Go program's own types
		if err := n.Encode(v); err != nil {
			return nil, &Problem{Reason: err.Error(), Remedy: "pass JSON values"}
		}
	}
	if s.values+len(children) > maxValues {
		return nil, &tooManyValues
	}
	problem := s.count(n.Value, depth)
	for i := 0; problem == nil && i < len(children); i++ {
		var child *yaml.Node
		child, problem = s.node(children[i], depth+1)
		n.Content = append(n.Content, child)
	}
	return n, problem
}
