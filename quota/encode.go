package quota

import (
	"encoding/json"
	"reflect"
)

// EncodeFiles is ParseFiles into the objects that Decode reads. They keep the fields that a file sets to an empty
// value, such as false or [], to which a later coordinator may give a meaning. It is for Weir's own use.
func EncodeFiles(files []File) ([]map[string]any, error) {
	var r setReader
	for _, file := range files {
		r.file(file, "policies", r.policy)
	}

	policies, err := r.finish()
	if err != nil {
		return nil, err
	}

	text, err := json.Marshal(policies)
	if err != nil {
		return nil, err
	}
	var objects []map[string]any
	if err := json.Unmarshal(text, &objects); err != nil {
		return nil, err
	}

	for i, object := range objects {
		r.byID[policies[i].ID].addEmptyFields(&policies[i], object)
	}
	return objects, nil
}

// addEmptyFields adds the fields of the document that a policy's JSON has omitted.
func (d *decoder) addEmptyFields(p *Policy, object map[string]any) {
	for _, f := range policyFieldList {
		if _, present := object[f.Name]; present || d.places[f.Name] == nil {
			continue
		}

		switch value := reflect.ValueOf(p).Elem().FieldByIndex(f.Index); value.Kind() {
		case reflect.Pointer: // it holds even a zero, so the field was a shorthand for others
		case reflect.Slice:
			object[f.Name] = []any{}
		case reflect.Map:
			object[f.Name] = map[string]any{}
		default:
			object[f.Name] = value.Interface()
		}
	}
}
