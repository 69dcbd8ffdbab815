package quota

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// TestCase is an example request and the policies that should apply to it.
type TestCase struct {
	Name    string            `yaml:"name"`
	Request map[string]string `yaml:"request"`
	// Expect lists the ids of all policies that should apply, in any order.
	Expect []string `yaml:"expect"`
	// Place is the file and line of the test.
	Place string `yaml:"-"`
}

// ParseTests reads files that list test cases under "tests", as strictly as ParseFiles.
func ParseTests(files []File) ([]TestCase, error) {
	var r reader
	var tests []TestCase
	for _, file := range files {
		r.file(file, "tests", func(d *decoder) {
			t := TestCase{Name: d.rootPath, Place: fmt.Sprintf("%s:%d", file.Name, d.root.Line)}
			d.fill("", d.root, reflect.ValueOf(&t).Elem())
			var c checks
			c.want(d.places["request"] != nil, "request", "is missing", "give the request's attributes, as in { plan: free }")
			c.want(d.places["expect"] != nil, "expect", "is missing", "list the ids of the policies that should apply, or write [] for none")
			d.addAll(c)
			tests = append(tests, t)
		})
	}
	if err := r.err(); err != nil {
		return nil, err
	}
	return tests, nil
}

// Run returns a line for each policy that applies unexpectedly, or is expected and does not apply.
// Shadow and unlimited policies count as applying.
func (t *TestCase) Run(x *Index) (failures []string) {
	applying := map[string]bool{}
	for _, i := range x.lookup.find(nil, t.Request) {
		p := &x.set.Policies[i]
		if l, _ := x.limit(p, t.Request); l.MissingKey == "" || p.OnMissingKey != MissingSkip {
			applying[p.ID] = true
		}
	}
	for _, id := range t.Expect {
		if !applying[id] {
			failures = append(failures, id+" does not apply: "+x.whyNot(id, t.Request))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(applying)) {
		if !slices.Contains(t.Expect, id) {
			failures = append(failures, id+" applies but is not expected")
		}
	}
	return failures
}

// whyNot explains why a policy does not apply to a request.
func (x *Index) whyNot(id string, attributes map[string]string) string {
	p := x.policy(id)
	if p == nil {
		return "there is no such policy"
	}
	m, r := newMatcher(p.Conditions(), p.Except, p.IgnoreRouteCase), x.lookup.parse(attributes)
	for _, c := range m.match {
		if !c.holds(&r) {
			return fmt.Sprintf("%s is %q, which does not match %s", c.attribute, attributes[c.attribute], strings.Join(p.Conditions()[c.attribute], " or "))
		}
	}
	if !m.matches(&r) {
		return "except exempts the request"
	}
	l, _ := x.limit(p, attributes)
	return "the request has no " + l.MissingKey + ", and onMissingKey is skip"
}
