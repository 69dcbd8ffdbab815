package directory

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"unicode"
)

// Details declares a customer's fields. Storage, validation, the API's conversions, spreadsheets,
// the audit log, the CLI and the console follow from it. A field is a string or an int, and zero means unset.
//
// The tag json names the field everywhere, and max bounds its bytes or its value. The console shows label, and
// the CLI help. The tag nodes says that checks need the field; it then needs a place in DirectoryRecord and lookup.
type Details struct {
	Name string `json:"name,omitempty" max:"256" label:"Name" help:"name for people"`
	// BillingDay, TimeZone and BillingYearStart are the calendar that was last asked for; zero leaves
	// a field to the quota. Periods follow Record.Schedule, since a new calendar waits for their end.
	BillingDay int    `json:"billingDay,omitempty" max:"31" label:"Billing day" help:"day of the month on which the customer's monthly quotas start; 0 clears it"`
	TimeZone   string `json:"timeZone,omitempty" max:"64" label:"Time zone" help:"time zone of the customer's quotas, for example Europe/Berlin"`
	Region     string `json:"region,omitempty" max:"64" label:"Home region" help:"home region of the customer's global rate limits" nodes:"true"`

	BillingYearStart string `json:"billingYearStart,omitempty" max:"64" label:"Billing year start" help:"date on which the customer's yearly quotas start, for example 03-15 or 2027-03-15"`
}

// Field is one field of Details, with its tags.
type Field struct {
	Name, Label, Help string
	Max               int
	IsNumber, OnNodes bool
	index             int
}

// Fields lists the fields of Details in their order. Do not change it.
var Fields = declaredFields()

func declaredFields() (fields []*Field) {
	for f := range reflect.TypeFor[Details]().Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		most, _ := strconv.Atoi(f.Tag.Get("max")) // a test checks the tags
		fields = append(fields, &Field{
			Name: name, Label: f.Tag.Get("label"), Help: f.Tag.Get("help"), Max: most,
			IsNumber: f.Type.Kind() == reflect.Int, OnNodes: f.Tag.Get("nodes") == "true", index: len(fields),
		})
	}
	return fields
}

// Flag returns the field's name on the command line, such as billing-day.
func (f *Field) Flag() string {
	var flag strings.Builder
	for _, r := range f.Name {
		if unicode.IsUpper(r) {
			flag.WriteByte('-')
		}
		flag.WriteRune(unicode.ToLower(r))
	}
	return flag.String()
}

func (f *Field) in(d *Details) reflect.Value { return reflect.ValueOf(d).Elem().Field(f.index) }

// Copy gives the field the value that it has in from.
func (f *Field) Copy(to, from *Details) { f.in(to).Set(f.in(from)) }

// IsSet reports whether the field has a value.
func (f *Field) IsSet(d *Details) bool { return !f.in(d).IsZero() }

// Text returns any field's value as people read it, or "" if it is unset.
func (f *Field) Text(d *Details) string {
	switch {
	case !f.IsSet(d):
		return ""
	case f.IsNumber:
		return strconv.Itoa(f.Number(d))
	}
	return f.in(d).String()
}

// SetText sets a field that is not a number.
func (f *Field) SetText(d *Details, text string) { f.in(d).SetString(text) }

// Number returns a field that is a number.
func (f *Field) Number(d *Details) int { return int(f.in(d).Int()) }

// SetNumber sets a field that is a number.
func (f *Field) SetNumber(d *Details, n int) { f.in(d).SetInt(int64(n)) }

// problem returns nil for a field that is unset or within its bound.
func (f *Field) problem(d *Details) *FieldError {
	switch {
	case !f.IsSet(d):
	case !f.IsNumber:
		return checkText(f.Name, f.Text(d), f.Max)
	case f.Number(d) < 0 || f.Number(d) > f.Max:
		return &FieldError{f.Name, fmt.Sprintf("cannot be %d; use a whole number from 1 to %d", f.Number(d), f.Max)}
	}
	return nil
}
