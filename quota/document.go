package quota

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
	"go.yaml.in/yaml/v4"
)

// Problem is one fault of a document.
type Problem struct {
	// Line and Column count from 1. They are 0 when the policies did not come as text.
	Line, Column int
	// Path of the field, such as policies[2].capacity.
	Path string
	// Reason says what is wrong, and Remedy what to do.
	Reason, Remedy string
}

func (p Problem) String() string {
	text := p.Reason + "; " + p.Remedy
	if p.Path != "" {
		text = p.Path + ": " + text
	}
	if p.Line > 0 {
		text = fmt.Sprintf("%d:%d: %s", p.Line, p.Column, text)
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

type document struct {
	Policies []Policy `yaml:"policies"`
}

// Parse reads a YAML or JSON document with a list of policies and returns them by
// id. It takes all or none: an InvalidError names every problem and its place.
func Parse(data []byte) ([]Policy, error) {
	var root yaml.Node
	if err := yaml.Load(data, &root); err != nil {
		p := Problem{1, 1, "", err.Error(), "correct the YAML"}
		if e := (*yaml.LoadError)(nil); errors.As(err, &e) {
			p.Line, p.Column, p.Reason = max(1, e.Mark.Line), max(1, e.Mark.Column), strings.TrimPrefix(e.Message, "yaml: ")
		}
		return nil, invalid([]Problem{p})
	}
	return policies(root.Content[0])
}

// Decode reads policies that came as JSON objects, as strictly as Parse.
func Decode(objects []map[string]any) ([]Policy, error) {
	var root yaml.Node
	if err := root.Encode(map[string]any{"policies": objects}); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return policies(&root)
}

// DecodeNumbers reads the numbers of an override; Policy.With checks them.
func DecodeNumbers(object map[string]any) (Numbers, error) {
	var root yaml.Node
	if err := root.Encode(object); err != nil {
		return Numbers{}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	var n Numbers
	d := newDecoder(&root, &n)
	return n, invalid(d.problems)
}

// Marshal writes a document that Parse reads.
func Marshal(policies []Policy) ([]byte, error) { return yaml.Dump(document{policies}) }

func policies(root *yaml.Node) ([]Policy, error) {
	var doc document
	d := newDecoder(root, &doc)
	if d.places["policies"] == nil {
		d.add("policies", "is missing", "begin with policies: and list them below")
	}
	first := map[string]string{}
	for i, p := range doc.Policies {
		path := fmt.Sprintf("policies[%d].", i)
		for _, problem := range p.Validate() {
			d.add(path+problem.Path, problem.Reason, problem.Remedy)
		}
		if other := first[p.ID]; other != "" {
			d.add(path+"id", fmt.Sprintf("%s is taken by %s", p.ID, other), "rename one of the two")
		}
		first[p.ID] = path + "id"
	}
	if len(d.problems) > 0 {
		slices.SortStableFunc(d.problems, func(a, b Problem) int {
			return cmp.Or(cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
		})
		return nil, invalid(d.problems)
	}
	slices.SortFunc(doc.Policies, func(a, b Policy) int { return strings.Compare(a.ID, b.ID) })
	return doc.Policies, nil
}

// decoder fills Go values from YAML nodes and collects what does not fit.
type decoder struct {
	problems []Problem
	places   map[string]*yaml.Node // of each path
	told     map[string]bool       // paths that have their problem: what is unreadable is not missing as well
}

func newDecoder(root *yaml.Node, out any) *decoder {
	d := &decoder{places: map[string]*yaml.Node{"": root}, told: map[string]bool{}}
	d.fill("", root, reflect.ValueOf(out).Elem())
	return d
}

func (d *decoder) add(path, reason, remedy string) {
	// What is absent is reported where the thing begins that lacks it.
	var place *yaml.Node
	for at := path; ; at = at[:max(0, strings.LastIndexAny(at, ".["))] {
		if d.told[at] {
			return
		}
		if place == nil {
			place = d.places[at]
		}
		if at == "" {
			break
		}
	}
	d.told[path] = true
	d.problems = append(d.problems, Problem{place.Line, place.Column, path, reason, remedy})
}

func (d *decoder) fill(path string, n *yaml.Node, out reflect.Value) {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	t := out.Type()
	switch {
	case n.Kind == yaml.MappingNode && (t.Kind() == reflect.Struct || t.Kind() == reflect.Map):
		d.fillFields(path, n, out)
	case n.Kind == yaml.SequenceNode && t.Kind() == reflect.Slice:
		for i, item := range n.Content {
			out.Set(reflect.Append(out, reflect.Zero(t.Elem())))
			at := fmt.Sprintf("%s[%d]", path, i)
			d.places[at] = item
			d.fill(at, item, out.Index(i))
		}
	case n.ShortTag() == "!!null":
		d.add(path, "has no value", "give it one, or remove it")
	case n.Kind != yaml.ScalarNode || n.Decode(out.Addr().Interface()) != nil:
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		d.add(path, "needs "+kinds[t].what, "write it like "+kinds[t].example)
	}
}

func (d *decoder) fillFields(path string, n *yaml.Node, out reflect.Value) {
	if path != "" {
		path += "."
	}
	var known []reflect.StructField
	var names []string
	if out.Kind() == reflect.Struct {
		known = fields(out.Type())
		for _, f := range known {
			names = append(names, f.Name)
		}
	}
	for i := 0; i < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		at := path + key.Value
		twice := d.places[at] != nil
		d.places[at] = key
		switch {
		case twice:
			d.add(at, "stands there twice", "remove one of the two")
		case out.Kind() == reflect.Map:
			if out.IsNil() {
				out.Set(reflect.MakeMap(out.Type()))
			}
			item := reflect.New(out.Type().Elem()).Elem()
			d.fill(at, value, item)
			out.SetMapIndex(reflect.ValueOf(key.Value), item)
		case slices.Contains(names, key.Value):
			d.fill(at, value, out.FieldByIndex(known[slices.Index(names, key.Value)].Index))
		default:
			near := nearest(key.Value, names)
			d.add(at, "is no field", advice(near, names))
			d.told[path+near] = near != "" // it is not missing, but misspelt
		}
	}
}

// fields returns the fields of a struct under the names that documents give them.
func fields(t reflect.Type) (named []reflect.StructField) {
	for _, f := range reflect.VisibleFields(t) {
		if !f.Anonymous && f.Tag.Get("yaml") != "-" {
			f.Name, _, _ = strings.Cut(f.Tag.Get("yaml"), ",")
			named = append(named, f)
		}
	}
	return named
}

// kinds says what a Go type is in a document: in words, by an example, and in JSON Schema.
var kinds = map[reflect.Type]struct{ what, example, schema string }{
	reflect.TypeFor[int]():               {"a whole number", "8", "integer"},
	reflect.TypeFor[int64]():             {"a whole number up to 2^40", "20", "integer"},
	reflect.TypeFor[float64]():           {"a number", "100", "number"},
	reflect.TypeFor[bool]():              {"true or false", "true", "boolean"},
	reflect.TypeFor[Duration]():          {"a duration", "60s, 15m or 24h", "string"},
	reflect.TypeFor[string]():            {"a text", "free", "string"},
	reflect.TypeFor[[]string]():          {"a list", "[ip, username]", ""},
	reflect.TypeFor[map[string]string](): {"a list of attributes", "{ plan: free }", ""},
	reflect.TypeFor[Policy]():            {"a policy", "{ id: api-free, capacity: 20, refillPerMinute: 100, onStoreFailure: local }", ""},
	reflect.TypeFor[[]Policy]():          {"a list of policies", "[{ id: api-free, ... }]", ""},
	reflect.TypeFor[document]():          {"a policy document", "policies: [{ id: api-free, ... }]", ""},
}

// nearest returns the known name that somebody who wrote this most likely meant, or "".
func nearest(name string, known []string) (near string) {
	plain := strings.NewReplacer("_", "", "-", "", " ", "").Replace(strings.ToLower(name))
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

// Diff says field by field how two sets of policies differ.
func Diff(before, after []Policy) (changes []string) {
	index := func(policies []Policy) map[string]reflect.Value {
		m := map[string]reflect.Value{}
		for _, p := range policies {
			m[p.ID] = reflect.ValueOf(p)
		}
		return m
	}
	olds, news := index(before), index(after)
	ids := slices.AppendSeq(slices.Collect(maps.Keys(olds)), maps.Keys(news))
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		was, existed := olds[id]
		is, exists := news[id]
		switch {
		case !existed:
			changes = append(changes, id+": added")
		case !exists:
			changes = append(changes, id+": removed")
		case !reflect.DeepEqual(was.Interface(), is.Interface()):
			for _, f := range fields(is.Type()) {
				a, b := was.FieldByIndex(f.Index), is.FieldByIndex(f.Index)
				if reflect.DeepEqual(a.Interface(), b.Interface()) {
					continue // much faster than their texts
				}
				if a, b := text(a), text(b); a != b {
					changes = append(changes, fmt.Sprintf("%s: %s %s -> %s", id, f.Name, a, b))
				}
			}
		}
	}
	return changes
}

// text is a value as a document has it.
func text(v reflect.Value) string {
	if v.IsZero() || (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && v.Len() == 0 {
		return "none"
	}
	b, err := yaml.Dump(v.Interface(), yaml.WithFlowSimpleCollections(), yaml.WithLineWidth(-1))
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(b))
}

// Schema returns the JSON Schema of a document, which editors use to complete it.
func Schema() map[string]any {
	s := schema(reflect.TypeFor[document]())
	s["$schema"] = "https://json-schema.org/draft/2020-12/schema"
	s["title"] = "Weir policies"
	return s
}

func schema(t reflect.Type) map[string]any {
	switch t.Kind() {
	case reflect.Pointer:
		return schema(t.Elem())
	case reflect.Slice:
		return map[string]any{"type": "array", "items": schema(t.Elem())}
	case reflect.Map:
		return map[string]any{"type": "object", "additionalProperties": schema(t.Elem())}
	case reflect.Struct:
		properties, required := map[string]any{}, []string{}
		for _, f := range fields(t) {
			property := schema(f.Type)
			if known := choices[f.Name]; known != nil {
				property["enum"] = known
			}
			properties[f.Name] = property
			if !strings.Contains(f.Tag.Get("yaml"), "omitempty") {
				required = append(required, f.Name)
			}
		}
		return map[string]any{"type": "object", "properties": properties, "required": required, "additionalProperties": false}
	default:
		return map[string]any{"type": kinds[t].schema}
	}
}
