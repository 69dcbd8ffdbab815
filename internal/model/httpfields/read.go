package httpfields

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"
)

// ReadAttributes sets each attribute whose header has a value. names holds the headers by attribute.
func ReadAttributes(attributes map[string]string, h http.Header, names map[string]string) error {
	for attribute, name := range names {
		value, err := trusted(h, name)
		if err != nil {
			return err
		}
		if value != "" {
			attributes[attribute] = value
		}
	}
	return nil
}

// ReadCost returns the cost in a header, or nil if the header is absent or empty.
func ReadCost(h http.Header, name string) (*int64, error) {
	text, err := trusted(h, name)
	if text == "" {
		return nil, err
	}

	cost, err := ParseCost(name, text)
	if err != nil {
		return nil, err
	}
	return &cost, nil
}

// ParseCost reads one cost of the header with this name.
func ParseCost(name, text string) (int64, error) {
	cost, err := strconv.ParseInt(text, 10, 64)
	if err != nil || cost < 0 {
		return 0, fmt.Errorf("header %s must be a whole number, 0 or more", name)
	}
	return cost, nil
}

// trusted reads a header that a gateway sets. A second line can only be the client's.
func trusted(h http.Header, name string) (string, error) {
	lines := h.Values(name)
	if len(lines) > 1 {
		return "", fmt.Errorf("header %s appears more than once; the gateway must replace the client's copy", name)
	}
	return cmp.Or(lines...), nil
}
