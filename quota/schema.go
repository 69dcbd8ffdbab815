package quota

import (
	"reflect"
	"strings"
)

// Schema returns the JSON Schema of a document, which editors use to complete it and to describe its fields.
func Schema() map[string]any {
	s := schema(reflect.TypeFor[document]())
	s["$schema"] = "https://json-schema.org/draft/2020-12/schema"
	s["title"] = "Weir policies"
	s["patternProperties"] = map[string]any{"^" + extensionPrefix: map[string]any{}}
	s["type"], s["items"] = []string{"object", "array"}, map[string]any{"$ref": "#/properties/policies/items"}
	return s
}

func schema(t reflect.Type) map[string]any {
	switch t.Kind() {
	case reflect.Pointer:
		return schema(t.Elem())
	case reflect.Slice:
		list := map[string]any{"type": "array", "items": schema(t.Elem())}
		if t.Elem().Kind() == reflect.Struct {
			return list
		}
		return map[string]any{"anyOf": []map[string]any{list, schema(t.Elem())}}
	case reflect.Map:
		return map[string]any{"type": "object", "additionalProperties": schema(t.Elem())}
	case reflect.Struct:
		properties, required := map[string]any{}, []string{}
		for _, f := range fields(t) {
			property := schema(f.Type)
			switch f.Name {
			case "match":
				property = schema(reflect.TypeFor[Conditions]())
			case "limit", "capacity": // or a rate, or 10k
				property["type"] = []string{"integer", "string"}
				properties["burst"] = map[string]any{"type": property["type"], "description": fieldHelp["burst"]}
			case "status":
				property["enum"] = denialStatuses
			case "notifyAt", "bill": // 80 or 80%, and 404 or 4xx
				item := map[string]any{"type": []string{"integer", "string"}}
				property = map[string]any{"anyOf": []map[string]any{{"type": "array", "items": item}, item}}
			}
			if known := choices[f.Name]; known != nil {
				property["enum"] = known
			}
			property["description"] = fieldHelp[f.Name]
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
