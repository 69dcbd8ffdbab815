package lab

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
)

// Report is the Markdown that a command prints.
type Report struct {
	Out io.Writer
	// Details gets what explains a failure, and belongs on no page.
	Details io.Writer
	// Continued leaves out the headings of tables, since an earlier command has printed them.
	Continued bool
	findings  findings
}

// Printf prints text between tables.
func (r *Report) Printf(format string, args ...any) { fmt.Fprintf(r.Out, format, args...) }

// Table prints a row. Strings are printed as they are, and missing cells stay empty.
type Table func(cells ...any)

// Table declares a table, which begins with its first row. A column is a heading, or "heading|format" for figures.
func (r *Report) Table(columns ...string) Table {
	var headings, formats, rules []string
	for _, column := range columns {
		heading, format, figures := strings.Cut(column, "|")
		headings = append(headings, heading)
		formats = append(formats, cmp.Or(format, "%v"))
		rules = append(rules, map[bool]string{false: "---", true: "--:"}[figures])
	}
	var begin sync.Once
	return func(cells ...any) {
		if !r.Continued {
			begin.Do(func() { r.Printf("\n| %s |\n|%s|\n", strings.Join(headings, " | "), strings.Join(rules, "|")) })
		}
		texts := make([]string, len(columns))
		for i, cell := range cells {
			text, isText := cell.(string)
			if !isText {
				text = fmt.Sprintf(formats[i], cell)
			}
			texts[i] = text
		}
		r.Printf("| %s |\n", strings.Join(texts, " | "))
	}
}

// Rows prints groups of rows.
func (row Table) Rows(groups ...[][]any) {
	for _, cells := range slices.Concat(groups...) {
		row(cells...)
	}
}

// Percent returns a part of a whole in percent.
func Percent(part, whole int) float64 { return 100 * float64(part) / float64(max(1, whole)) }
