package main

import (
	"errors"
	"fmt"
	"io"
)

// brokenBounds collects what the rows of a table failed to hold.
type brokenBounds []string

func (b *brokenBounds) unless(held bool, row, format string, args ...any) {
	if !held {
		*b = append(*b, row+": "+fmt.Sprintf(format, args...))
	}
}

// report lists them in the form that page.sh looks for, and fails if there are any.
func (b *brokenBounds) report(out io.Writer) error {
	if len(*b) == 0 {
		return nil
	}
	fmt.Fprintln(out)
	for _, bound := range *b {
		fmt.Fprintf(out, "- Broken: %s.\n", bound)
	}
	return errors.New("a bound was broken")
}
