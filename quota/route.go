package quota

import (
	"path"
	"regexp"
	"strconv"
	"strings"
)

// routeAttribute is the attribute whose patterns are read as "METHOD /path".
const routeAttribute = "route"

// NormalizeRoute returns the canonical spelling of "METHOD /path" or "/path", so that a client
// cannot escape a policy by spelling a path differently. Pass the path as it was sent, still
// percent-encoded. Other text is returned unchanged, and so is a result of this function.
//
// The method becomes upper case. The path is percent-decoded, except for %, ? and #. It loses its
// query, fragment, ;parameters, dot segments, and repeated and trailing slashes.
func NormalizeRoute(text string) string {
	r, ok := splitRoute(text)
	if !ok {
		return text
	}
	return r.canonical().String()
}

// route is a method, which may be empty, and a path that starts with a slash.
type route struct{ method, path string }

func splitRoute(text string) (route, bool) {
	if strings.HasPrefix(text, "/") {
		return route{path: text}, true
	}
	method, rest, _ := strings.Cut(strings.TrimLeft(text, " "), " ")
	rest = strings.TrimLeft(rest, " ")
	return route{method, rest}, strings.HasPrefix(rest, "/") && !strings.HasPrefix(method, "/")
}

func (r route) String() string {
	if r.method == "" {
		return r.path
	}
	return r.method + " " + r.path
}

func (r route) canonical() route {
	r.method = strings.ToUpper(r.method)
	if isPlainPath(r.path) {
		return r
	}
	if end := strings.IndexAny(r.path, "?#"); end >= 0 {
		r.path = r.path[:end]
	}
	r.path = path.Clean(decodePath(r.path))
	return r
}

// isPlainPath is a fast test that most canonical paths pass, and no others.
func isPlainPath(p string) bool {
	for i := range len(p) {
		switch c := p[i]; {
		case c > '?':
		case c == '/':
			if i+1 == len(p) || p[i+1] == '/' || p[i+1] == '.' {
				return false
			}
		case c == '%', c == '?', c == '#', c == ';':
			return false
		}
	}
	return true
}

// decodePath percent-decodes a path and drops its ;parameters. Unlike url.PathUnescape it
// accepts a stray %, and it keeps the escapes that a second pass would misread.
func decodePath(p string) string {
	out := make([]byte, 0, len(p))
	inParameters := false
	for i := 0; i < len(p); i++ {
		c := p[i]
		if c == '%' && i+2 < len(p) {
			if b, err := strconv.ParseUint(p[i+1:i+3], 16, 8); err == nil {
				c, i = byte(b), i+2
			}
		}
		inParameters = c == ';' || inParameters && c != '/'
		switch {
		case inParameters:
		case c == '%':
			out = append(out, "%25"...)
		case c == '?':
			out = append(out, "%3F"...)
		case c == '#':
			out = append(out, "%23"...)
		default:
			out = append(out, c)
		}
	}
	return string(out)
}

var (
	placeholder     = regexp.MustCompile(`\{[\w-]+\}`)
	restPlaceholder = regexp.MustCompile(`\{[\w-]+\.\.\.\}`)
)

// routePattern matches canonical routes.
type routePattern struct {
	// method is empty for any method.
	method string
	// parents match the leading segments, one each, and last matches the remainder.
	parents []glob
	last    glob
	// deep says that last has a star, so that the remainder may have several segments.
	deep bool
}

// parseRoutePattern reports false for a pattern that can only be compared as plain text.
func parseRoutePattern(pattern string, ignoreCase bool) (routePattern, bool) {
	r, ok := splitRoute(pattern)
	if r.method == "*" {
		r.method = ""
	}
	// Dropping a query would widen the policy of a caller that sends queries in its routes.
	if !ok || strings.ContainsAny(pattern, "?#") || strings.Contains(r.method, "*") {
		return routePattern{}, false
	}
	r = r.canonical()
	if ignoreCase {
		r.path = strings.ToLower(r.path)
	}
	p := routePattern{method: r.method}
	rest := restPlaceholder.ReplaceAllString(r.path[1:], "*")
	if !strings.ContainsAny(rest, "*{") { // a literal path takes one comparison
		p.last = glob{rest}
		return p, true
	}
	for {
		segment, after, more := strings.Cut(rest, "/")
		if p.deep = strings.Contains(segment, "*"); p.deep || !more {
			p.last = newGlob(placeholder.ReplaceAllString(rest, "*"))
			return p, true
		}
		p.parents = append(p.parents, newGlob(placeholder.ReplaceAllString(segment, "*")))
		rest = after
	}
}

func (p *routePattern) matches(r route) bool {
	if p.method != "" && p.method != r.method {
		return false
	}
	rest := r.path[1:]
	for _, parent := range p.parents {
		end := strings.IndexByte(rest, '/')
		if end < 0 || !parent.matches(rest[:end]) {
			return false
		}
		rest = rest[end+1:]
	}
	isPlaceholder := !p.deep && !p.last.literal()
	if isPlaceholder && (rest == "" || strings.Contains(rest, "/")) {
		return false
	}
	return p.last.matches(rest)
}
