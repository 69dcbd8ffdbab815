package quota

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// otherRoutePrefix, followed by 1, 2 and so on, names the other routes that an application may
// read into a request. headers.SetRoute sends them. They are not normalised, which would undo them.
const otherRoutePrefix = "weir.route"

// rootPathAttribute names a prefix that the application removes before it routes a path, such as WSGI's SCRIPT_NAME.
const rootPathAttribute = "weir.rootPath"

// findHandler is findParsed for a path with and without the application's root path. Both name
// the same handler, so a policy applies if it matches either of them and exempts neither.
func (l *lookup) findHandler(buffer []int, r request) []int {
	found := l.findParsed(buffer, r)
	if !r.hasRoute || r.attributes[rootPathAttribute] == "" {
		return found
	}
	root, alias := route{path: "/" + r.attributes[rootPathAttribute]}.canonical().path, r.route
	switch rest, below := strings.CutPrefix(alias.path, root); {
	case root == "/":
		return found
	case below && (rest == "" || rest[0] == '/'):
		alias.path = cmp.Or(rest, "/")
	default:
		alias.path = strings.TrimSuffix(root+alias.path, "/")
	}
	other := requestAt(alias, maps.Clone(r.attributes))
	found = append(found, l.findParsed(nil, other)...)
	slices.Sort(found)
	return slices.DeleteFunc(slices.Compact(found), func(i int) bool { return l.matchers[i].exempts(&r) || l.matchers[i].exempts(&other) })
}

// requestAt returns a request for a route that is not normalised again. It sets that route in attributes.
func requestAt(read route, attributes map[string]string) request {
	attributes[routeAttribute] = read.String()
	return request{attributes: attributes, hasRoute: true, route: read, lowerRoute: route{read.method, strings.ToLower(read.path)}}
}

// withOtherRoutes adds the policies that match under one of the other routes. Each route is
// tried alone, so a request is exempt only if every route that matches is exempt.
func (l *lookup) withOtherRoutes(found []int, attributes map[string]string) []int {
	other := maps.Clone(attributes)
	for n := 1; ; n++ {
		read, ok := splitRoute(attributes[otherRoutePrefix+strconv.Itoa(n)])
		if !ok {
			break
		}
		found = append(found, l.findRoute(nil, requestAt(read, other))...)
	}
	slices.Sort(found)
	return slices.Compact(found)
}
