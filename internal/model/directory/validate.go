package directory

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/weirhq/weir/internal/base/anniversary"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/quota"
)

// Bounds of a customer, beside those in Details.
const (
	MaxIDBytes             = 128
	MaxAttributes          = 32
	MaxAttributeNameBytes  = 64
	MaxAttributeValueBytes = 256
	MaxKeys                = 1000
	// MaxKeyBytes bounds a raw key.
	MaxKeyBytes = 4096
)

// Names in errors and in a spreadsheet's header: of the id, of a key, and of the Fields that have rules of their own.
const (
	FieldID         = "id"
	FieldName       = "name"
	FieldKey        = KeyAttribute
	FieldKeyEnds    = "apiKeyEnds"
	FieldBillingDay = "billingDay"
	FieldTimeZone   = "timeZone"
	FieldRegion     = "region"

	FieldBillingYearStart = "billingYearStart"
)

// FieldError is a quota.ErrInvalid that names a field or an attribute.
type FieldError struct {
	Field string
	// Problem ends with the remedy.
	Problem string
}

func (e *FieldError) Error() string {
	return fmt.Sprintf("%v: %s: %s", quota.ErrInvalid, e.Field, e.Problem)
}

func (*FieldError) Unwrap() error { return quota.ErrInvalid }

// Validate returns the first of the customer's Problems, or nil.
func (c *Customer) Validate() error {
	if problems := c.Problems(); len(problems) > 0 {
		return problems[0]
	}
	return nil
}

// Problems returns what is wrong with each field.
func (c *Customer) Problems() []*FieldError {
	problems := []*FieldError{checkID(c.ID)}
	for _, f := range Fields {
		problem := f.problem(&c.Details)
		if problem == nil && f.Name == FieldTimeZone && c.TimeZone != "" {
			problem = checkTimeZone(c.TimeZone)
		}
		if problem == nil && f.Name == FieldBillingYearStart && f.IsSet(&c.Details) && !anniversary.Valid(c.BillingYearStart) {
			problem = &FieldError{f.Name, fmt.Sprintf("%q is not a date; %s", c.BillingYearStart, anniversary.Remedy)}
		}
		problems = append(problems, problem)
	}
	if len(c.Keys) > MaxKeys {
		problems = append(problems, &FieldError{FieldKey, fmt.Sprintf("a customer can have at most %d keys; remove some", MaxKeys)})
	}
	problems = append(problems, checkAttributes(c.Attributes)...)
	problems = append(problems, checkCaps(c.Caps)...)
	if cmp.Or(problems...) == nil { // else it would repeat those of the attributes
		problems = c.checkPending()
	}
	return slices.DeleteFunc(problems, func(e *FieldError) bool { return e == nil })
}

// ValidateID returns a *FieldError for a text that cannot be a customer's id.
func ValidateID(id string) error { return asError(checkID(id)) }

// ValidateText returns a *FieldError unless a text is one line, neither empty nor too long.
func ValidateText(field, text string, maxBytes int) error {
	return asError(checkText(field, text, maxBytes))
}

func asError(e *FieldError) error {
	if e == nil {
		return nil
	}
	return e
}

func checkID(id string) *FieldError {
	switch {
	case strings.Contains(id, "="):
		return &FieldError{FieldID, `cannot contain "=", which commands read as NAME=VALUE; give an id such as acme`}
	case strings.HasPrefix(id, keyhash.Prefix):
		return &FieldError{FieldID, "cannot start with " + keyhash.Prefix + ", which marks an API key hash; give an id such as acme"}
	}
	return checkText(FieldID, id, MaxIDBytes)
}

func checkAttributes(attributes map[string]string) (problems []*FieldError) {
	if len(attributes) > MaxAttributes {
		return []*FieldError{{"attributes", fmt.Sprintf("%d are too many; keep at most %d, those that policies name", len(attributes), MaxAttributes)}}
	}
	names := slices.Sorted(maps.Keys(attributes))
	for i, name := range names {
		if problem := AttributeNameProblem(name); problem != nil {
			problems = append(problems, problem)
		} else if twin := slices.IndexFunc(names[:i], func(n string) bool { return strings.EqualFold(n, name) }); twin >= 0 {
			problems = append(problems, &FieldError{name, fmt.Sprintf("differs from the attribute %s only in letter case; keep one", names[twin])})
		} else {
			problems = append(problems, checkText(name, attributes[name], MaxAttributeValueBytes))
		}
	}
	return problems
}

// Columns lists the names that are no attributes, in the order of an export.
var Columns = columns()

func columns() (names []string) {
	for _, f := range Fields {
		names = append(names, f.Name)
	}
	return slices.Concat([]string{FieldID}, names[:1], []string{FieldKey, FieldKeyEnds}, names[1:])
}

// FieldNamed returns the one of Columns that a name spells, in any letter case and with any of " _-" between its words.
func FieldNamed(name string) (field string, ok bool) {
	short := compact(name)
	for _, column := range Columns {
		if strings.EqualFold(column, short) {
			return column, true
		}
	}
	return "", false
}

func compact(name string) string {
	return strings.Map(func(r rune) rune {
		if r == ' ' || r == '_' || r == '-' {
			return -1
		}
		return unicode.ToLower(r)
	}, name)
}

// remedies has the reserved names, in their compact form.
var remedies = reservedNames()

func reservedNames() map[string]string {
	names := map[string]string{
		CustomerAttribute: "Weir sets it to the customer's id",
		FieldID:           "give the id as the first argument",
		"route":           "it describes a request, so choose another name",
		"ip":              "it describes a request, so choose another name",
	}
	for _, f := range Fields {
		if f.Name == FieldBillingYearStart { // released versions have stored attributes of this name
			continue
		}
		names[compact(f.Name)] = fmt.Sprintf("use --%s for the customer's %s, or choose another name", f.Flag(), strings.ToLower(f.Label))
	}
	return names
}

// AttributeNameProblem returns nil for a name that a customer's attribute can have.
func AttributeNameProblem(name string) *FieldError {
	if problem := checkText("attribute name", name, MaxAttributeNameBytes); problem != nil {
		return problem
	}
	switch short := compact(name); {
	case remedies[short] != "":
		return &FieldError{name, "is reserved and cannot be an attribute; " + remedies[short]}
	case strings.HasPrefix(short, ReservedPrefix):
		return &FieldError{name, "names that start with " + ReservedPrefix + " are reserved; choose another name"}
	case strings.Contains(short, "apikey"):
		return &FieldError{name, "cannot be an attribute, since its value would be stored as it is. Use weir customer key add, or the column apiKey with one row per key"}
	case strings.Contains(name, "="):
		return &FieldError{name, `an attribute's name cannot contain "="; choose another name`}
	}
	return nil
}

// zoneName excludes, as policies do, the files that only some hosts have, such as localtime and posix/CET.
var zoneName = regexp.MustCompile(`^[A-Z][\w+-]*(/[A-Z][\w+-]*)*$`)

// knownZones spares an import a file read for each row. It holds only zones that exist.
var knownZones sync.Map

func checkTimeZone(zone string) *FieldError {
	if _, ok := knownZones.Load(zone); ok {
		return nil
	}
	if _, err := time.LoadLocation(zone); err != nil || zone == "Local" || !zoneName.MatchString(zone) {
		return &FieldError{FieldTimeZone, fmt.Sprintf("%q is unknown; use an IANA name such as Europe/Berlin", zone)}
	}
	knownZones.Store(zone, nil)
	return nil
}

// checkText accepts one line of text. It never quotes the text, which may be a secret.
func checkText(field, text string, maxBytes int) *FieldError {
	switch {
	case text == "":
		return &FieldError{field, "is empty; give a value"}
	case len(text) > maxBytes:
		return &FieldError{field, fmt.Sprintf("has %d bytes; use at most %d", len(text), maxBytes)}
	case !utf8.ValidString(text):
		return &FieldError{field, "is not valid UTF-8; convert it"}
	case strings.ContainsFunc(text, unicode.IsControl):
		return &FieldError{field, "contains a line break or another control character; remove it"}
	case strings.TrimSpace(text) != text:
		return &FieldError{field, "starts or ends with white space; remove it"}
	}
	return nil
}
