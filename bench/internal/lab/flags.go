package lab

import (
	"context"
	"flag"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
)

// Command is an experiment or a tool. It declares its flags, and then calls Parse.
type Command func(*Trial, *Flags)

// Execute runs the command, and ends its output with the bounds that it broke.
func (c Command) Execute(ctx context.Context, out io.Writer, name string, args []string) error {
	report := &Report{Out: out, Details: os.Stderr}
	err := Try(ctx, report, func(t *Trial) {
		f := &Flags{FlagSet: flag.NewFlagSet(name, flag.ContinueOnError), trial: t, Given: args}
		c(t, f)
		t.Expect(f.matched || len(f.rows) == 0, "-only matches no row; the rows are %q", f.rows)
	})
	return report.conclude(err)
}

// Flags are the settings of a command.
type Flags struct {
	*flag.FlagSet
	// Given is the command line after the command's name.
	Given   []string
	trial   *Trial
	rows    []string
	matched bool
}

// Parse reads the flags. The named ones are required, and all numbers and durations must be positive.
func (f *Flags) Parse(required ...string) {
	f.trial.Must(f.FlagSet.Parse(f.Given))
	f.trial.Expect(f.NArg() == 0, "unexpected argument %q; -h lists the flags", f.Arg(0))
	notPositive := regexp.MustCompile(`^(-\d.*|0s?)$`)
	f.Visit(func(given *flag.Flag) {
		required = slices.DeleteFunc(required, func(name string) bool { return name == given.Name })
		f.trial.Expect(!notPositive.MatchString(given.Value.String()), "-%s is %s; use a positive value", given.Name, given.Value)
	})
	f.trial.Expect(len(required) == 0, "set -%s", strings.Join(required, " and -"))
}

// Weir declares the binary under test.
func (f *Flags) Weir() *string { return f.String("weir", "bin/weir", "binary under test") }

// Only declares the selection of rows. The command fails if it selects none.
func (f *Flags) Only() (selects func(row string) bool) {
	var only regexp.Regexp
	f.TextVar(&only, "only", regexp.MustCompile(""), "regular `expression` that selects rows by name")
	return func(row string) bool {
		f.rows = append(f.rows, row)
		f.matched = f.matched || only.MatchString(row)
		return only.MatchString(row)
	}
}

// List declares a flag whose values are separated by commas or white space.
func List[Value any](f *Flags, name, usage string, parse func(string) (Value, error)) *[]Value {
	var values []Value
	f.Func(name, usage, func(list string) error {
		for text := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
			value, err := parse(text)
			if err != nil {
				return err
			}
			values = append(values, value)
		}
		return nil
	})
	return &values
}

// Strings declares a List of words.
func (f *Flags) Strings(name, usage string) *[]string {
	return List(f, name, usage, func(word string) (string, error) { return word, nil })
}
