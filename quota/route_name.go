package quota

import (
	"cmp"
	"slices"
	"strings"
)

// RouteNamer names the routes in a quota's breakdown. It is for Weir's own use.
type RouteNamer struct {
	// templates are the route patterns without a wildcard, those with the fewest placeholders first.
	templates  []routeTemplate
	patterns   Patterns
	ignoreCase bool
}

type routeTemplate struct {
	routePattern
	text string
}

// RouteNamer compiles the policy's route patterns. It is for Weir's own use.
func (p *Policy) RouteNamer() *RouteNamer {
	match, ignoreCase := p.matching()
	n := &RouteNamer{patterns: match[routeAttribute], ignoreCase: ignoreCase}
	for _, text := range n.patterns {
		if pattern, ok := parseRoutePattern(text, ignoreCase); ok && !pattern.deep {
			n.templates = append(n.templates, routeTemplate{pattern, text})
		}
	}

	slices.SortStableFunc(n.templates, func(a, b routeTemplate) int {
		return cmp.Compare(strings.Count(a.text, "{"), strings.Count(b.text, "{"))
	})
	return n
}

// Append appends the pattern that matches a route. If that has a wildcard, or there is none,
// it appends the canonical route with {id} in place of each segment that is an id.
func (n *RouteNamer) Append(name []byte, sent string) []byte {
	r, isPath := splitRoute(sent)
	if !isPath {
		if slices.Contains(n.patterns, sent) {
			return append(name, sent...)
		}
		withoutQuery, _, _ := strings.Cut(sent, "?")
		return appendWithoutIDs(name, withoutQuery)
	}

	r = r.canonical()
	if template, found := n.template(r); found {
		return append(name, template...)
	}
	if r.method != "" {
		name = append(append(name, r.method...), ' ')
	}
	return appendWithoutIDs(name, r.path)
}

func (n *RouteNamer) template(r route) (text string, found bool) {
	if n.ignoreCase && len(n.templates) > 0 {
		r.path = strings.ToLower(r.path)
	}
	for i := range n.templates {
		if t := &n.templates[i]; t.matches(r) {
			return t.text, true
		}
	}
	return "", false
}

func appendWithoutIDs(name []byte, path string) []byte {
	for {
		segment, rest, more := strings.Cut(path, "/")
		if isID(segment) {
			segment = "{id}"
		}
		name = append(name, segment...)
		if !more {
			return name
		}
		name = append(name, '/')
		path = rest
	}
}

const (
	// idDigits is more digits than names such as sha256 and v1beta2 have.
	idDigits = 4
	// A word of randomLength with a digit is taken for random, unless it has spokenLength lower-case letters in a row.
	randomLength = 12
	spokenLength = 7
)

// isID reports whether a path's segment is an email address, has idDigits, or has a word that is a number or looks random.
func isID(segment string) bool {
	digits := 0
	for i := range len(segment) {
		if c := segment[i]; c == '@' {
			return true
		} else if isDigit(rune(c)) {
			digits++
		}
	}

	switch {
	case digits == 0:
		return false
	case digits >= idDigits:
		return true
	case segment[0] == 'v' && !strings.ContainsFunc(segment[1:], func(c rune) bool { return !isDigit(c) && c != '.' }): // v1, v2.1
		return false
	}

	for word := range strings.FieldsFuncSeq(segment, func(c rune) bool { return c == '-' || c == '_' || c == '.' || c == ':' || c == ',' }) {
		if isNumberOrRandom(word) {
			return true
		}
	}
	return false
}

func isNumberOrRandom(word string) bool {
	var digits, lowerInARow int
	for _, c := range word {
		lowerInARow++
		if c < 'a' || c > 'z' {
			lowerInARow = 0
		}
		if lowerInARow == spokenLength {
			return false
		}
		if isDigit(c) {
			digits++
		}
	}
	return digits == len(word) || (digits > 0 && len(word) >= randomLength)
}

func isDigit(c rune) bool { return '0' <= c && c <= '9' }
