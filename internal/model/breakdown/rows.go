package breakdown

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/weirhq/weir/internal/model/subject"
)

// Kind says what a row stands for.
type Kind string

// The kinds of rows.
const (
	// Values is one combination of values.
	Values Kind = "values"
	// Other is the combinations beyond the largest.
	Other Kind = "other"
	// Remainder is the period's usage minus all other rows.
	Remainder Kind = "remainder"
)

// Row is a part of a period's usage.
type Row struct {
	// Day is a date. It is empty in a row for the whole period.
	Day  string
	Kind Kind
	// Values is empty unless the row is of that kind.
	Values subject.Subject
	Used   int64
}

// Attributes returns the row's values by attribute. A value is empty if the requests lacked it.
func (r Row) Attributes() map[string]string {
	attributes := map[string]string{}
	for _, pair := range r.Values.Pairs() {
		name, value, _ := strings.Cut(pair, "=")
		attributes[name] = value
	}
	return attributes
}

// AttributesOf returns the names of the attributes in some rows, in the order of their policies.
func AttributesOf(rows []Row) (names []string) {
	for _, r := range rows {
		names = withNames(names, r.Values)
	}
	return names
}

// withNames appends the attributes of a combination that a list lacks.
func withNames(names []string, values subject.Subject) []string {
	for _, pair := range values.Pairs() {
		if name, _, _ := strings.Cut(pair, "="); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// View says what a reader may see of the stored values.
type View struct {
	// Secrets may have grown since a sheet was stored.
	Secrets subject.Secrets
	// Patterns are the routes that are shown as they are stored.
	Patterns Patterns
}

// Period is the breakdown of one account, with the values of a View.
type Period struct {
	// sheets are oldest first.
	sheets []Sheet
	used   int64
}

// Period takes the sheets of an account, oldest first, and its usage.
func (v View) Period(sheets []Sheet, used int64) Period {
	shown := map[subject.Subject]subject.Subject{}
	p := Period{sheets: slices.Clone(sheets), used: used}
	for i := range p.sheets {
		sums := slices.Clone(p.sheets[i].Sums)
		for j, sum := range sums {
			if _, known := shown[sum.Values]; !known {
				shown[sum.Values] = v.Secrets.Hide(v.Patterns.hideIDs(sum.Values))
			}
			sums[j].Values = shown[sum.Values]
		}
		p.sheets[i].Sums = sums
	}
	return p
}

// Days returns each day's sum in a row without a kind, oldest first, and then the remainder.
func (p Period) Days() (rows []Row) {
	for i := range p.sheets {
		rows = append(rows, Row{Day: p.sheets[i].date(), Used: p.sheets[i].total()})
	}
	return p.withRemainder(rows)
}

// Day returns the part of a date, which has no remainder.
func (p Period) Day(date string) (day Period) {
	for i := range p.sheets {
		if p.sheets[i].date() == date {
			day = Period{sheets: p.sheets[i : i+1], used: p.sheets[i].total()}
		}
	}
	return day
}

// Attributes returns those of all stored combinations. The newest day's come first, in the order of their policy.
func (p Period) Attributes() (names []string) {
	seen := map[subject.Subject]bool{}
	for _, s := range slices.Backward(p.sheets) {
		for _, sum := range s.Sums {
			if sum.Units != 0 && !seen[sum.Values] {
				seen[sum.Values] = true
				names = withNames(names, sum.Values)
			}
		}
	}
	return names
}

// Split says what a row stands for. The zero value asks for the combinations of the whole period.
type Split struct {
	// Daily asks for rows of each day, oldest first.
	Daily bool
	// By names an attribute. A row then sums all stored combinations that have one of its values.
	By string
}

// Rows returns rows that add up to the period's usage. It leaves out rows of 0.
func (p Period) Rows(s Split) (rows []Row) {
	if !s.Daily {
		return p.withRemainder(largest(p.sheets, s.By, ""))
	}

	for i := range p.sheets {
		rows = append(rows, largest(p.sheets[i:i+1], s.By, p.sheets[i].date())...)
	}
	return p.withRemainder(rows)
}

func (p Period) withRemainder(rows []Row) []Row {
	remainder := Row{Kind: Remainder, Used: p.used}
	for _, r := range rows {
		remainder.Used -= r.Used
	}
	return slices.DeleteFunc(append(rows, remainder), func(r Row) bool { return r.Used == 0 })
}

// largest returns a row for each of the Shown largest sums, and one for the others.
func largest(sheets []Sheet, by, day string) (rows []Row) {
	other := Row{Day: day, Kind: Other}
	sums := map[subject.Subject]int64{}
	for _, s := range sheets {
		other.Used += s.Other
		for _, sum := range s.Sums {
			sums[sum.Values] += sum.Units
		}
	}
	if by != "" {
		sums = sumsBy(sums, by)
	}

	largestFirst := func(a, b subject.Subject) int { return cmp.Or(cmp.Compare(sums[b], sums[a]), cmp.Compare(a, b)) }
	for _, values := range slices.SortedFunc(maps.Keys(sums), largestFirst) {
		if len(rows) < Shown {
			rows = append(rows, Row{Day: day, Kind: Values, Values: values, Used: sums[values]})
		} else {
			other.Used += sums[values]
		}
	}
	return append(rows, other)
}

// sumsBy gives the empty value to the combinations that lack the attribute.
func sumsBy(combinations map[subject.Subject]int64, attribute string) map[subject.Subject]int64 {
	prefix := attribute + "="
	sums := map[subject.Subject]int64{}
	for values, units := range combinations {
		value := prefix
		for _, pair := range values.Pairs() {
			if strings.HasPrefix(pair, prefix) {
				value = pair
			}
		}
		sums[subject.Subject(value)] += units
	}
	return sums
}
