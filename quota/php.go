package quota

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

const phpExtension = ".php"

// findRoute is findHandler, with the rate limits that match the route as PHP reads it.
// Those readings are guesses, so they only add matches, and reach no quota.
func (l *lookup) findRoute(buffer []int, r request) []int {
	found := l.findHandler(buffer, r)
	paths := phpPaths(r.route.path)
	if len(paths) == 0 {
		return found
	}

	endsInScript := len(paths) == 1
	attributes := maps.Clone(r.attributes)
	for _, path := range paths {
		for _, i := range l.findParsed(nil, requestAt(route{r.route.method, path}, attributes)) {
			p := &l.policies[i]
			exempt := (endsInScript || p.exceptNamesScript()) && l.matchers[i].exempts(&r)
			if p.Algorithm != Quota && !exempt {
				found = append(found, i)
			}
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// exceptNamesScript reports whether except was written for paths with a script. Then "/remote.php/*" still
// exempts /remote.php/dav. Otherwise it says nothing of them, and "*.css" does not exempt /search.php/a.css.
func (p *Policy) exceptNamesScript() bool {
	hasScript := func(pattern string) bool { return strings.Contains(strings.ToLower(pattern), phpExtension) }
	return slices.ContainsFunc(p.Except, func(entry Conditions) bool { return slices.ContainsFunc(entry[routeAttribute], hasScript) })
}

// phpPaths returns a path without its first script, as a front controller routes it, and cut after
// that script, which is the file that runs.
func phpPaths(path string) []string {
	end := scriptEnd(path)
	if end < 0 {
		return nil
	}

	start := strings.LastIndexByte(path[:end], '/')
	switch {
	case end < len(path):
		return []string{path[:start] + path[end:], path[:end]}
	case strings.EqualFold(path[start:], "/index.php"): // /about.php is not the page at /
		return []string{cmp.Or(path[:start], "/")}
	}
	return nil
}

// scriptEnd returns where the first segment that ends in .php ends, or -1.
func scriptEnd(path string) int {
	for from := 0; ; {
		dot := strings.IndexByte(path[from:], '.')
		end := from + dot + len(phpExtension)
		if dot < 0 || end > len(path) {
			return -1
		}

		endsSegment := end == len(path) || path[end] == '/'
		if endsSegment && strings.EqualFold(path[from+dot:end], phpExtension) {
			return end
		}
		from += dot + 1
	}
}
