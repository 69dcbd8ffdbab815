package sheet

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirhq/weir/internal/model/directory"
)

// parse returns a row's customer, and the problems of the cells that are more than text.
func (s *Sheet) parse(cells []cell) (c directory.Customer, problems []*directory.FieldError) {
	var key, ends string
	for _, cell := range cells {
		switch name := cell.column.Name; {
		case name == "":
		case name == directory.FieldID:
			if c.ID = cell.text; !s.isExport && roundedNumber.MatchString(c.ID) {
				problems = append(problems, errRounded(name))
			}
		case name == directory.FieldKey:
			key = cell.text
		case name == directory.FieldKeyEnds:
			ends = cell.text
		case cell.column.field != nil:
			if problem := parseField(cell.column.field, cell.text, &c.Details); problem != nil {
				problems = append(problems, problem)
			}
		default:
			if c.Attributes == nil {
				c.Attributes = map[string]string{}
			}
			c.Attributes[name] = cell.text
		}
	}
	if neverEnds(ends) {
		ends = ""
	}
	if key == "" && ends == "" {
		return c, problems
	}
	k, problem := s.parseKey(key, ends)
	c.Keys = []directory.Key{k}
	if problem != nil {
		problems = append(problems, problem)
	}
	return c, problems
}

func neverEnds(text string) bool {
	return text == "-" || strings.EqualFold(text, "never") || strings.EqualFold(text, "none") || strings.EqualFold(text, "n/a")
}

// isPlaceholder reports whether a cell says that there is no value. As a key, anybody could guess it.
func isPlaceholder(text string) bool {
	return slices.Contains([]string{"-", "–", "—", "n/a", "#n/a", "none", "null", "tbd"}, strings.ToLower(text))
}

func parseField(f *directory.Field, cell string, into *directory.Details) *directory.FieldError {
	if !f.IsNumber {
		f.SetText(into, cell)
		return nil
	}
	// Programs write 15.0 in a column that has empty cells.
	n, _ := strconv.ParseFloat(strings.Replace(cell, ",", ".", 1), 64)
	if n < 1 || n > float64(f.Max) || n != math.Trunc(n) {
		return &directory.FieldError{Field: f.Name, Problem: fmt.Sprintf("must be a whole number from 1 to %d, or empty", f.Max)}
	}
	f.SetNumber(into, int(n))
	return nil
}

// roundedNumber is what a spreadsheet makes of a long id or key that has only digits.
var roundedNumber = regexp.MustCompile(`^\d([.,]\d+)?E\+\d+$`)

func errRounded(field string) *directory.FieldError {
	return &directory.FieldError{Field: field, Problem: "is a rounded number; format the column as text and enter it again"}
}

func (s *Sheet) parseKey(key, ends string) (k directory.Key, problem *directory.FieldError) {
	var err error
	switch k.Hash, err = directory.ParseKey(key); {
	case errors.As(err, &problem):
		return k, problem
	case roundedNumber.MatchString(key):
		return k, errRounded(directory.FieldKey)
	case strings.ContainsAny(key, " ,;"):
		return k, &directory.FieldError{Field: directory.FieldKey, Problem: "looks like a list; give one row per key, or the API key hash of a key with such characters"}
	case ends == "":
		return k, nil
	}
	if k.Ends, err = s.dates.parse(ends); err != nil {
		return k, &directory.FieldError{Field: directory.FieldKeyEnds, Problem: err.Error()}
	}
	return k, nil
}
