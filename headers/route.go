package headers

import (
	"encoding/hex"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirhq/weir/quota"
)

// Route returns the route attribute of a request: its method and path, as quota.NormalizeRoute
// spells them, with each backslash read as a slash. Pass the URI as it was sent.
// SetRoute also covers applications that read the URI differently.
func Route(method, uri string) string {
	return fitRoute(quota.NormalizeRoute(method + " " + legacyPath(uri)))
}

// SetRoute sets the attribute route. If web frameworks disagree on the path of this URI, it sets
// their other readings as weir.route1, weir.route2 and so on. A policy applies if it matches any of them.
func SetRoute(attributes map[string]string, method, uri string) {
	routes := []string{Route(method, uri)}
	attributes["route"] = routes[0]
	for _, path := range readings(uri) {
		route := fitRoute(strings.TrimLeft(strings.ToUpper(method)+" "+path, " "))
		if !slices.Contains(routes, route) {
			attributes["weir.route"+strconv.Itoa(len(routes))] = route
			routes = append(routes, route)
		}
	}
}

// readings returns the paths that an application may route a URI to, or nil if all agree.
func readings(uri string) (paths []string) {
	whole := pathBefore(uri, "?") // net/http and uvicorn know no fragment
	if !strings.HasPrefix(whole, "/") || !strings.ContainsAny(whole, `\#;%@[`) && !strings.Contains(whole, "/.") {
		return nil
	}
	path := pathBefore(uri, "?#")
	slashed := strings.ReplaceAll(path, `\`, "/")
	once := slashed // a later \user@host may be an id
	if first := authority.FindStringIndex(path); first != nil && strings.Contains(uri, "#") {
		once = slashed[:first[0]] + "/" + slashed[first[1]:]
	}
	for _, p := range slices.Compact([]string{legacyPath(uri), once, slashed, path, strings.ReplaceAll(whole, "#", "%23")}) {
		paths = append(paths,
			quota.NormalizeRoute(p),          // servers that clean a path, such as Tomcat
			literal(p),                       // Express and net/http
			literal(escapedSlash.Replace(p)), // Werkzeug, Starlette and Django
		)
	}
	return append(paths, literal(withoutDots(slashed))) // WHATWG URL, as in Hono
}

// pathBefore returns the path of a URI, up to the first of these characters.
func pathBefore(uri, ends string) string {
	if end := strings.IndexAny(uri, ends); end >= 0 {
		uri = uri[:end]
	}
	if _, rest, absolute := strings.Cut(uri, "://"); absolute && uri[0] != '/' {
		_, path, _ := strings.Cut(rest, "/")
		return "/" + path
	}
	return uri
}

var (
	authority    = regexp.MustCompile(`([/\\]{2}|\\)([^/\\@]+@[^/\\@][^/\\]*|\[[^/\\]*$)`)
	escape       = regexp.MustCompile(`%[0-9a-fA-F]{2}`)
	escapedSlash = strings.NewReplacer("%2f", "/", "%2F", "/")
	escapedDot   = strings.NewReplacer("%2e", ".", "%2E", ".")
	reserved     = strings.NewReplacer("%", "%25", "?", "%3F", "#", "%23", "/", "%2F")
)

// legacyPath follows Node's url.parse, which Express calls for a URI with a fragment, and again in
// each mounted router. It reads a backslash as a slash, and //user@host or a final //[::1] as no part of the path.
func legacyPath(uri string) string {
	path := pathBefore(uri, "?#")
	if strings.Contains(uri, "#") {
		path = authority.ReplaceAllString(path, "/")
	}
	return strings.ReplaceAll(path, `\`, "/")
}

// literal spells a path as quota.NormalizeRoute does, but keeps dot segments, ;parameters and escaped slashes.
func literal(path string) string {
	segments := strings.FieldsFunc(path, func(r rune) bool { return r == '/' })
	for i, segment := range segments {
		segments[i] = reserved.Replace(escape.ReplaceAllStringFunc(segment, func(escaped string) string {
			decoded, _ := hex.DecodeString(escaped[1:])
			return string(decoded)
		}))
	}
	return "/" + strings.Join(segments, "/")
}

// withoutDots resolves dot segments as the URL standard does, where an empty segment counts too.
func withoutDots(path string) string {
	var kept []string
	for segment := range strings.SplitSeq(path, "/") {
		switch escapedDot.Replace(segment) {
		case ".":
		case "..":
			kept = kept[:max(0, len(kept)-1)]
		default:
			kept = append(kept, segment)
		}
	}
	return strings.Join(kept, "/")
}

func fitRoute(route string) string {
	if len(route) > maxValue {
		route = shortenSegments(route)
	}
	return strings.ToValidUTF8(route, "!") // it has no meaning in a path
}

// shortenSegments keeps both ends of each segment of a long route. If Fit cut off the
// route's end instead, a padded id would escape a policy on /users/{id}/posts.
func shortenSegments(route string) string {
	segments := strings.Split(route, "/")
	for i, segment := range segments {
		if len(segment) > maxSegment {
			segments[i] = segment[:maxSegment/2] + segment[len(segment)-maxSegment/2:]
		}
	}
	return strings.Join(segments, "/")
}
