package quota

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// decoder fills one Go value from YAML nodes, and reports what does not fit with its place.
// Paths are relative to root.
type decoder struct {
	reader         *reader
	file, rootPath string
	root           *yaml.Node
	places         map[string]*yaml.Node
	// reported holds the paths that have a problem, so that an unreadable field is not also called missing.
	reported map[string]bool
}

func (r *reader) decoder(file, path string, root *yaml.Node) *decoder {
	return &decoder{reader: r, file: file, rootPath: path, root: dealias(root), places: map[string]*yaml.Node{"": root}, reported: map[string]bool{}}
}

// where names the root in a message about something else.
func (d *decoder) where() string {
	if d.file == "" {
		return d.rootPath
	}
	return fmt.Sprintf("%s at %s:%d", d.rootPath, d.file, d.root.Line)
}

func joinPath(parent, child string) string {
	if parent == "" || child == "" {
		return parent + child
	}
	return parent + "." + child
}

// add reports a problem. An absent field is reported at the start of its closest parent.
func (d *decoder) add(path, reason, remedy string) {
	var place *yaml.Node
	for at := path; ; at = at[:max(0, strings.LastIndexAny(at, ".["))] {
		if d.reported[at] || d.reader.full() {
			return
		}
		if place == nil {
			place = d.places[at]
		}
		if at == "" {
			break
		}
	}
	d.reported[path] = true
	d.reader.problems = append(d.reader.problems, Problem{
		File: d.file, Line: place.Line, Column: place.Column, Path: joinPath(d.rootPath, path), Reason: reason, Remedy: remedy,
	})
}

func (d *decoder) addAll(problems []Problem) {
	for _, p := range problems {
		d.add(p.Path, p.Reason, p.Remedy)
	}
}

func (d *decoder) mismatch(path string, t reflect.Type) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	d.add(path, "must be "+kinds[t].what, "write for example "+kinds[t].example)
}

// entry is a name and value of a mapping.
type entry struct {
	name, path string
	value      *yaml.Node
}

// entries returns the entries of a mapping, with trimmed names, followed by those that it inherits through merge keys.
func (d *decoder) entries(path string, mapping *yaml.Node) []entry {
	list := make([]entry, 0, len(mapping.Content)/2)
	definedIn := make(map[string]int, cap(list))
	visited := 0
	var collect func(n *yaml.Node)
	collect = func(n *yaml.Node) {
		if n.Kind != yaml.MappingNode {
			d.add(joinPath(path, "<<"), "must refer to a mapping", "write for example <<: *defaults")
			return
		}
		visited++
		var inherited []*yaml.Node
		for pair := range slices.Chunk(n.Content, 2) {
			key, value := dealias(pair[0]), dealias(pair[1])
			if key.ShortTag() == "!!merge" && value.Kind != yaml.ScalarNode {
				inherited = append(inherited, items(value)...)
				continue
			}
			name := strings.TrimSpace(key.Value)
			at := joinPath(path, clip(name))
			if in, defined := definedIn[name]; !defined {
				definedIn[name], d.places[at] = visited, key
				list = append(list, entry{name, at, value})
			} else if in == visited {
				d.places[at] = key
				d.add(at, "appears twice", "remove one of the two")
			}
		}
		for _, parent := range inherited {
			collect(dealias(parent))
		}
	}
	collect(mapping)
	return list
}

// items treats a single value as a list of one.
func items(n *yaml.Node) []*yaml.Node {
	if n.Kind == yaml.SequenceNode {
		return n.Content
	}
	return []*yaml.Node{n}
}

func (d *decoder) fill(path string, n *yaml.Node, out reflect.Value) {
	n = dealias(n)
	switch t := out.Type(); {
	case d.reader.full():
	case n.ShortTag() == "!!null":
		d.add(path, "has no value", "give it one, or remove it")
	case t.Kind() == reflect.Slice:
		list := items(n)
		out.Grow(len(list))
		out.SetLen(len(list))
		for i, item := range list {
			at := path
			if n.Kind == yaml.SequenceNode {
				at = fmt.Sprintf("%s[%d]", path, i)
				d.places[at] = item
			}
			d.fill(at, item, out.Index(i))
		}
	case n.Kind == yaml.MappingNode && t.Kind() == reflect.Struct:
		known := fields(t)
		for _, e := range d.entries(path, n) {
			d.fillField(e, out, known)
		}
	case n.Kind == yaml.MappingNode && t.Kind() == reflect.Map:
		out.Set(reflect.MakeMapWithSize(t, len(n.Content)/2))
		for _, e := range d.entries(path, n) {
			item := reflect.New(t.Elem()).Elem()
			d.fill(e.path, e.value, item)
			out.SetMapIndex(reflect.ValueOf(e.name), item)
		}
	case isWhole(t) && ambiguous(n.Value, false), t.Kind() == reflect.Float64 && ambiguous(n.Value, true):
		d.ambiguous(path, n.Value)
	case n.Kind != yaml.ScalarNode || !decodeScalar(n, out):
		d.mismatch(path, t)
	}
}

func isWhole(t reflect.Type) bool {
	return t == reflect.TypeFor[int]() || t == reflect.TypeFor[int64]() || t == reflect.TypeFor[*int64]()
}

// withoutPercentSigns returns a copy of a value or list in which 80% is 80.
func withoutPercentSigns(n *yaml.Node) *yaml.Node {
	plain := *dealias(n)
	plain.Value, plain.Content = strings.TrimSuffix(strings.TrimSpace(plain.Value), "%"), slices.Clone(plain.Content)
	for i, item := range plain.Content {
		plain.Content[i] = withoutPercentSigns(item)
	}
	return &plain
}

func (d *decoder) fillField(e entry, out reflect.Value, known []reflect.StructField) {
	i := slices.IndexFunc(known, func(f reflect.StructField) bool { return f.Name == e.name })
	if i < 0 {
		d.unknownField(e, known)
		return
	}
	if e.name == "description" && dealias(e.value).ShortTag() == "!!null" { // a note may be left blank
		return
	}
	field := out.FieldByIndex(known[i].Index)
	if e.name == "notifyAt" {
		e.value = withoutPercentSigns(e.value)
	}
	d.fill(e.path, e.value, field)
	var c checks // of values that Validate cannot tell from absent ones
	switch {
	case choices[e.name] != nil:
		field.SetString(strings.ToLower(strings.TrimSpace(field.String())))
	case e.name == "key" || e.name == "secret" || e.name == "breakdown":
		for _, name := range field.Seq2() {
			name.SetString(strings.TrimSpace(name.String()))
		}
		if strings.ContainsAny(strings.TrimSpace(e.value.Value), ", +") {
			d.add(e.path, "looks like several attributes", "write a list such as [ip, username]")
		}
	case e.name == "bill":
		for _, entry := range field.Seq2() {
			entry.SetString(strings.ToLower(strings.TrimSpace(entry.String())))
		}
		c.want(field.Len() > 0, e.path, "is empty", "write [2xx] to bill only successes, or remove it")
	case e.path == "denial.message" || e.path == "denial.url":
		field.SetString(strings.TrimSpace(field.String()))
		c.want(field.String() != "", e.path, "is empty", "give it a value, or remove it")
	case e.path == "denial":
		c.want(len(e.value.Content) > 0, e.path, "is empty", "give it a message, url or status, or remove it")
	case e.path == "denial.status":
		c.denialStatus(int(field.Int()))
	case e.name == "lockFor":
		c.lockFor(Duration(field.Int()))
	case e.name == "resetDay":
		c.resetDay(int(field.Int()))
	}
	d.addAll(c)
}

// rateFragment is what YAML leaves as a field name when it splits { limit: 1,000/min, burst 20 } at the commas.
var rateFragment = regexp.MustCompile(`^(\d{3}|burst )`)

func (d *decoder) unknownField(e entry, known []reflect.StructField) {
	if d.reader.full() {
		return
	}
	sentenceFragment := strings.HasPrefix(e.path, "denial.") && e.value.ShortTag() == "!!null"
	if sentenceFragment || rateFragment.MatchString(e.name) {
		d.add(e.path, "unknown field", "inside { }, quote a value that contains a comma")
		return
	}
	names := make([]string, len(known))
	for i, f := range known {
		names[i] = f.Name
	}
	near := nearest(e.name, names)
	d.add(e.path, "unknown field", advice(near, names))
	if near != "" {
		d.reported[near] = true // misspelt, not missing
	}
}

var leadingZeros = regexp.MustCompile(`^([+-]?)0[0_]*(\d)`)

// decodeScalar is Node.Decode, except that numbers and booleans may be quoted, numbers
// may be written as numberText says, and a leading zero does not mean octal.
func decodeScalar(n *yaml.Node, out reflect.Value) bool {
	target := out.Addr().Interface()
	text := strings.TrimSpace(n.Value)
	switch target := target.(type) {
	case *string:
		if n.ShortTag() == "!!str" {
			*target = n.Value
			return true
		}
		return n.Decode(target) == nil
	case *int, *int64, **int64:
		if number, ok := parseNumber(text); ok && !number.IsInt() {
			return false
		} else if ok {
			text = number.Num().String()
		}
	case *float64:
		if number, ok := parseNumber(text); ok && strings.ContainsAny(text, "kKM") {
			text = number.FloatString(9)
		}
	case *bool, **bool:
	default:
		return n.Decode(target) == nil
	}
	plain := yaml.Node{Kind: yaml.ScalarNode, Value: leadingZeros.ReplaceAllString(text, "$1$2")}
	isNull := text == "" || text == "~" || strings.EqualFold(text, "null")
	return !isNull && plain.Decode(target) == nil
}

var policyFieldList = fields(reflect.TypeFor[Policy]())

// fields returns the fields of a struct under the names that documents give them.
func fields(t reflect.Type) (named []reflect.StructField) {
	for _, f := range reflect.VisibleFields(t) {
		if f.Name, _, _ = strings.Cut(f.Tag.Get("yaml"), ","); f.Name != "" && f.Name != "-" {
			named = append(named, f)
		}
	}
	return named
}

// kinds says what a Go type is in a document: in words, by an example, and in JSON Schema.
var kinds = map[reflect.Type]struct{ what, example, schema string }{
	reflect.TypeFor[int]():               {"a whole number", "8", "integer"},
	reflect.TypeFor[int64]():             {"a whole number up to 2^40", "20", "integer"},
	reflect.TypeFor[float64]():           {"a number", "100 or 0.5", "number"},
	reflect.TypeFor[bool]():              {"true or false", "true", "boolean"},
	reflect.TypeFor[Duration]():          {"a duration", "60s, 15m, 24h or 7d", "string"},
	reflect.TypeFor[string]():            {"a string", "free", "string"},
	reflect.TypeFor[Conditions]():        {"a mapping of attributes to patterns", "{ plan: free }", "object"},
	reflect.TypeFor[map[string]string](): {"a mapping of attributes to values", "{ plan: free }", "object"},
	reflect.TypeFor[Policy]():            {"a policy", "{ id: api-free, key: apiKey, limit: 100 per minute, onStoreFailure: local }", "object"},
	reflect.TypeFor[Denial]():            {"a mapping of message, url and status", `{ message: "No credits are left.", status: 402 }`, "object"},
	reflect.TypeFor[TestStep]():          {"a step", "{ after: 1s, checks: 5, allowed: 1 }", "object"},
	reflect.TypeFor[map[string]int64]():  {"a mapping of units to costs", "{ tokens: 500 }", "object"},
	reflect.TypeFor[TestCase]():          {"a test", "{ request: { plan: free }, expect: [api-free] }", "object"},
}
