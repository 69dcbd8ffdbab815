package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirhq/weir/quota"
)

// fieldSchema is the part of JSON Schema that quota.Schema uses.
type fieldSchema struct {
	Description string
	// Type is a name, or a list of names.
	Type       any
	Enum       []any
	AnyOf      []fieldSchema
	Items      *fieldSchema
	Properties map[string]fieldSchema
}

func TestReferenceOfPolicyFields(t *testing.T) {
	text, err := json.Marshal(quota.Schema())
	require.NoError(t, err)
	var document fieldSchema
	require.NoError(t, json.Unmarshal(text, &document))

	fields := map[string]fieldSchema{}
	for name, field := range document.Properties["policies"].Items.Properties {
		fields[name] = field
		for part, nested := range field.Properties {
			fields[name+"."+part] = nested
		}
	}

	groups := []string{"Every policy", "Token buckets", "Token buckets and quotas", "Quotas", "Sliding logs", "Concurrency limits"}
	description := regexp.MustCompile(`^(?:(` + strings.Join(groups, "|") + `): )?(.+) (?:Default: (.+)|(Required.*))\.$`)
	rows := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		m := description.FindStringSubmatch(fields[name].Description)
		require.NotNil(t, m, `in quota/schema_help.go, end the text of %s with "Default: VALUE." or "Required."`, name)

		group := cmp.Or(m[1], groups[0])
		rows[group] += fmt.Sprintf("| `%s` | %s | %s | %s |\n", name, policyFieldType(name, fields[name]), cmp.Or(m[3], m[4]), sentenceCell(m[2]))
	}

	var page strings.Builder
	for _, group := range groups {
		fmt.Fprintf(&page, "\n## %s\n\n| Field | Type | Default | Meaning |\n|---|---|---|---|\n%s", group, rows[group])
	}
	requireGenerated(t, "../../docs/policy-fields.md", page.String())
}

func policyFieldType(name string, s fieldSchema) string {
	switch {
	case isDurationField(name):
		return "duration"
	case s.Enum != nil:
		return joinAlternatives("`%v`", s.Enum)
	case s.AnyOf != nil: // a list, or its only item
		return "list of " + policyFieldType(name, *s.AnyOf[0].Items)
	}

	if names, ok := s.Type.([]any); ok {
		return joinAlternatives("%v", names)
	}
	return fmt.Sprint(s.Type)
}

// isDurationField asks the Go type, because the schema has durations as strings.
func isDurationField(name string) bool {
	field, _ := reflect.TypeFor[quota.Policy]().FieldByNameFunc(func(n string) bool { return strings.EqualFold(n, name) })
	return field.Type == reflect.TypeFor[quota.Duration]() || field.Type == reflect.TypeFor[*quota.Duration]()
}

func joinAlternatives(format string, values []any) string {
	texts := make([]string, len(values))
	for i, value := range values {
		texts[i] = fmt.Sprintf(format, value)
	}

	last := len(texts) - 1
	return strings.Join(texts[:last], ", ") + " or " + texts[last]
}

// sentenceCell makes a table cell from the rest of a sentence.
func sentenceCell(text string) string {
	return escapeMarkdown(strings.ToUpper(text[:1]) + text[1:])
}
