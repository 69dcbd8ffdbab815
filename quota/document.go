package quota

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// extensionPrefix starts top-level fields that only hold anchors, as in Compose files.
const extensionPrefix = "x-"

// maxProblems bounds an error message, and the work spent on a hopeless file.
const maxProblems = 100

type document struct {
	Policies []Policy `yaml:"policies"`
}

// Parse reads a YAML or JSON policy file and returns its policies sorted by id.
// It accepts all or none: an InvalidError names each problem and its place.
func Parse(data []byte) ([]Policy, error) { return ParseFiles([]File{{Text: string(data)}}) }

// ParseFiles is Parse for several files that form one set: ids must be unique, and meters agree, across them.
func ParseFiles(files []File) ([]Policy, error) {
	var r setReader
	for _, file := range files {
		r.file(file, "policies", r.policy)
	}
	return r.finish()
}

// LintFiles warns of spellings in valid files that Lint cannot see in the parsed policies.
func LintFiles(files []File) []string {
	var r setReader
	for _, file := range files {
		r.file(file, "policies", r.policy)
	}
	return r.warnings
}

// Decode reads policies that came as JSON objects, as strictly as Parse.
func Decode(objects []map[string]any) ([]Policy, error) {
	var total size
	list := &yaml.Node{Kind: yaml.SequenceNode}
	for _, object := range objects {
		n, problem := total.node(object, 0)
		if problem != nil {
			return nil, invalid([]Problem{{Path: "policies", Reason: problem.Reason, Remedy: problem.Remedy}})
		}
		list.Content = append(list.Content, n)
	}
	var r setReader
	r.document("", list, "policies", r.policy)
	return r.finish()
}

// DecodeNumbers reads the numbers of an override; Policy.With checks them.
func DecodeNumbers(object map[string]any) (Numbers, error) {
	return decodeNumbers(object, func(d *decoder, n *Numbers) { d.fill("", d.root, reflect.ValueOf(n).Elem()) })
}

// DecodeNumbers is the function of that name for an override of p. It also reads a rate in limit, and burst.
func (p *Policy) DecodeNumbers(object map[string]any) (Numbers, error) {
	return decodeNumbers(object, func(d *decoder, n *Numbers) {
		own, known := Policy{Algorithm: p.Algorithm}, fields(reflect.TypeFor[Numbers]())
		var amount shorthand
		for _, e := range d.entries("", d.root) {
			if !amount.read(d, e) {
				d.fillField(e, reflect.ValueOf(&own.Numbers).Elem(), known)
			}
		}
		r, _ := amount.expand(d, &own)
		var c checks
		c.want(!r.capitalM, "limit", "is ambiguous, since M can be minutes or months", "write min or month")
		c.want(own.Period == "" || own.Period == p.Period, "limit", "is per "+own.Period+", but the quota counts per "+p.Period, "write the limit for one "+p.Period)
		d.addAll(c)
		*n = own.Numbers
	})
}

func decodeNumbers(object map[string]any, fill func(*decoder, *Numbers)) (n Numbers, err error) {
	root, problem := new(size).node(object, 0)
	if problem != nil {
		return n, invalid([]Problem{*problem})
	}
	var r reader
	fill(r.decoder("", "", root), &n)
	return n, r.err()
}

// Marshal writes a document that Parse reads.
func Marshal(policies []Policy) ([]byte, error) { return yaml.Dump(document{policies}) }

// reader walks files that hold a list, and collects their problems.
type reader struct {
	problems []Problem
	// warnings are about spellings that the policies no longer show.
	warnings []string
}

func (r *reader) full() bool { return len(r.problems) >= maxProblems }

func (r *reader) err() error {
	slices.SortStableFunc(r.problems, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column))
	})
	if r.full() {
		r.problems = append(r.problems, Problem{Reason: fmt.Sprintf("stopped after %d problems", maxProblems), Remedy: "correct these to see the rest"})
	}
	return invalid(r.problems)
}

func (r *reader) file(file File, field string, item func(*decoder)) {
	roots, problem := loadYAML(file.Text)
	if problem != nil {
		located := *problem
		located.File = file.Name
		r.problems = append(r.problems, located)
	}
	for _, root := range roots {
		r.document(file.Name, root, field, item)
	}
}

// document calls item for each element of a list that stands alone, or under field.
func (r *reader) document(file string, root *yaml.Node, field string, item func(*decoder)) {
	d := r.decoder(file, "", root)
	list := root
	if root.Kind == yaml.MappingNode {
		list = nil
		for _, e := range d.entries("", root) {
			if e.name == field {
				list = e.value
			} else if !strings.HasPrefix(e.name, extensionPrefix) {
				d.add(e.path, "unknown field", "the top level has "+field+", and fields that start with "+extensionPrefix+" to hold anchors")
			}
		}
	}
	switch {
	case list == nil:
		d.add(field, "is missing", "start with "+field+": and list them below")
	case list.Kind != yaml.SequenceNode:
		d.add(field, "must be a list", `start each entry with "- ", or write [] for none`)
	default:
		for i := 0; i < len(list.Content) && !r.full(); i++ {
			item(r.decoder(file, fmt.Sprintf("%s[%d]", field, i), list.Content[i]))
		}
	}
}

// setReader collects the policies of one set.
type setReader struct {
	reader
	policies []Policy
	// decoders has one entry per policy, to locate the problems between policies.
	decoders []*decoder
	byID     map[string]*decoder
}

func (r *setReader) policy(d *decoder) {
	p := d.policy()
	if other := r.byID[p.ID]; other != nil && p.ID != "" {
		d.add("id", fmt.Sprintf("%s is already used by %s", clip(p.ID), other.where()), "rename one of the two")
		return
	}
	if r.byID == nil {
		r.byID = map[string]*decoder{}
	}
	r.byID[p.ID] = d
	r.policies, r.decoders = append(r.policies, p), append(r.decoders, d)
}

func (r *setReader) finish() ([]Policy, error) {
	if len(r.problems) == 0 {
		checkMeters(r.policies, func(i int, p Problem) { r.decoders[i].addAll([]Problem{p}) })
	}
	if err := r.err(); err != nil {
		return nil, err
	}
	slices.SortFunc(r.policies, byID)
	return r.policies, nil
}

// policy decodes and validates a policy, and expands its shorthands.
func (d *decoder) policy() (p Policy) {
	out := reflect.ValueOf(&p).Elem()
	if d.root.Kind != yaml.MappingNode {
		d.mismatch("", out.Type())
		return p
	}
	var amount shorthand
	for _, e := range d.entries("", d.root) {
		switch {
		case e.name == "match":
			var all Conditions
			d.fill(e.path, e.value, reflect.ValueOf(&all).Elem())
			p.addConditions(all)
		case !amount.read(d, e):
			d.fillField(e, out, policyFieldList)
		}
	}
	p.Description = strings.TrimSpace(p.Description)
	p.ExactRouteCase = d.places["ignoreRouteCase"] != nil && !p.IgnoreRouteCase
	if d.places["secret"] != nil && p.Secret == nil {
		p.Secret = []string{}
	}
	if r, ok := amount.expand(d, &p); ok && r.capitalM {
		d.reader.warnings = append(d.reader.warnings, fmt.Sprintf("%s: limit %q is per minute; write min, or month with algorithm: quota", p.ID, amount.rate.Value))
	}
	d.addAll(p.Validate())
	return p
}
