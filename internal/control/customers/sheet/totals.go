package sheet

import (
	"regexp"
	"slices"

	"github.com/weirhq/weir/internal/model/directory"
)

var (
	totalLabel = regexp.MustCompile(`(?i)^((grand |sub-?)?total[se]?|totaal|sum|(gesamt|zwischen)?summe|gesamt|(gesamt)?ergebnis|итого|合計|合计)` +
		`( général| general| customers| accounts)?( ?[:(].*)?$`)
	// figure is a sum or a count, such as $1,200, EUR 90 or 18 customers.
	figure = regexp.MustCompile(`^(\p{Lu}{3}\pZ)?\PL*(\d\pZ\pL+)?$`)
)

// isTotals reports whether a row has a label such as Total, and otherwise only figures. A customer of that name has more.
func (s *Sheet) isTotals(t table, texts []string) bool {
	id := s.find(directory.FieldID)
	if id == nil {
		return false
	}
	label := id.Number - 1
	if id.in(texts) == "" || t.value(label).isFormula {
		label = slices.IndexFunc(texts, totalLabel.MatchString)
	}
	if label < 0 || !totalLabel.MatchString(texts[label]) {
		return false
	}
	for i, text := range texts {
		if i != label && !figure.MatchString(text) {
			return false
		}
	}
	return true
}
