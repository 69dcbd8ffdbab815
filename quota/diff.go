package quota

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/weirhq/weir/internal/base/decimal"
)

// Diff says field by field how two sets of policies differ.
func Diff(before, after []Policy) (changes []string) {
	index := func(policies []Policy) map[string]Policy {
		m := map[string]Policy{}
		for _, p := range policies {
			m[p.ID] = p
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
		case !reflect.DeepEqual(was, is):
			for _, f := range policyFieldList {
				a, b := was.field(f), is.field(f)
				if reflect.DeepEqual(a.Interface(), b.Interface()) {
					continue // much faster than their texts
				}
				from := was.fieldText(f)
				to := is.fieldText(f)
				if from == to && a.CanFloat() { // rounding hides the change
					from = text(a)
					to = text(b)
				}
				if from != to {
					changes = append(changes, fmt.Sprintf("%s: %s %s -> %s", id, f.Name, from, to))
				}
			}
		}
	}
	return changes
}

// fieldText writes the value of a field, or the default that applies without one.
func (p *Policy) fieldText(f reflect.StructField) string {
	v := p.field(f)
	switch {
	case f.Name == "secret" && p.showsCredentials():
		return "[]"
	case f.Name == "ignoreRouteCase" && !v.IsNil():
		return strconv.FormatBool(p.IgnoreRouteCase)
	case v.CanFloat() && decimal.IsLong(v.Float()):
		return decimal.Readable(v.Float())
	}
	if algorithms, limited := optionFields[f.Name]; !v.IsZero() || limited && !slices.Contains(algorithms, p.algorithm()) {
		return text(v)
	}
	if value := p.defaultOf(f.Name); value != "" {
		return value + " (default)"
	}
	if v.Kind() == reflect.Bool {
		return "false"
	}
	return text(v)
}

func (p *Policy) defaultOf(field string) string {
	switch {
	case choices[field] != nil && field != "period" && field != "onStoreFailure":
		return choices[field][0]
	case field == "borrowWait" && p.Algorithm != Quota:
		return DefaultBorrowWait.String()
	case field == "overdraft":
		_, prevented := p.overdraftObstacle()
		return strconv.FormatBool(!prevented)
	case field == "lease" && p.Algorithm == Concurrency && !p.Unlimited:
		return DefaultLease.String()
	case field == "meter":
		return p.ID
	case field == "timeZone" && p.Period != PeriodLifetime:
		return "UTC"
	case field == "resetDay" && p.Period == PeriodMonth:
		return "1"
	case field == "resetDate" && p.Period == PeriodYear:
		return newYear
	}
	return ""
}

// field returns the value that documents write for a field.
func (p *Policy) field(f reflect.StructField) reflect.Value {
	if f.Name == "match" {
		return reflect.ValueOf(p.Conditions())
	}
	if f.Name == "ignoreRouteCase" {
		return reflect.ValueOf(p.writtenRouteCase())
	}
	return reflect.ValueOf(p).Elem().FieldByIndex(f.Index)
}

// text writes a value as YAML on one line.
func text(v reflect.Value) string {
	if v.IsZero() || (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && v.Len() == 0 {
		return "none"
	}
	n, err := flowNode(v.Interface())
	if err != nil {
		return err.Error()
	}
	b, err := yaml.Dump(n, yaml.WithLineWidth(-1))
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(b))
}
