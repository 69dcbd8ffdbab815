package quota

import (
	"math/big"
	"regexp"
	"strings"
)

// numberText may have commas or underscores between its digits, a fraction, and the suffix k or M.
const numberText = `(?:[1-9]\d{0,2}(?:,\d{3})+|\d+(?:_\d+)*)(?:\.\d+)?[kKM]?`

var (
	numberPattern = regexp.MustCompile(`^` + numberText + `$`)
	// dottedThousands is ten thousand in much of the world, and ten in the rest.
	dottedThousands = regexp.MustCompile(`^\+?([1-9]\d{0,2}(?:\.\d{3})+)(?:$|[^\d.])`)
	multipliers     = map[byte]int64{'k': 1e3, 'K': 1e3, 'M': 1e6}
	digitSeparators = strings.NewReplacer(",", "", "_", "")
)

// parseNumber reads numberText exactly.
func parseNumber(text string) (*big.Rat, bool) {
	if len(text) > 64 || !numberPattern.MatchString(text) {
		return nil, false
	}
	factor, scaled := multipliers[text[len(text)-1]]
	if scaled {
		text = text[:len(text)-1]
	}
	whole, fraction, _ := strings.Cut(digitSeparators.Replace(text), ".")
	digits, _ := new(big.Int).SetString(whole+fraction, 10)
	n := new(big.Rat).SetFrac(digits, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(len(fraction))), nil))
	return n.Mul(n, big.NewRat(max(1, factor), 1)), true
}

// ambiguous reports whether a dot in a number may separate its thousands. Where fractions
// are common, only a trailing zero or a second dot suggests that.
func ambiguous(text string, fractions bool) bool {
	text = strings.TrimSpace(text)
	if !dottedThousands.MatchString(text) {
		return false
	}
	return !fractions || strings.HasSuffix(text, "0") || strings.Count(text, ".") > 1
}

func (d *decoder) ambiguous(path, text string) {
	number := dottedThousands.FindStringSubmatch(strings.TrimSpace(text))[1]
	remedy := "write " + strings.ReplaceAll(number, ".", "")
	switch {
	case strings.Count(number, ".") > 1:
	case strings.HasSuffix(number, "0"):
		remedy += " or " + strings.TrimSuffix(strings.TrimRight(number, "0"), ".")
	default:
		remedy += " or " + number + "0"
	}
	d.add(path, number+" is ambiguous, since a dot can separate thousands or decimals", remedy)
}
