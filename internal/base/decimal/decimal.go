// Package decimal writes numbers for people.
package decimal

import (
	"math"
	"strconv"
	"strings"
)

// Short rounds to two decimals, or to three digits if that keeps more. A rate of 1000/7d is 142.86 per day.
func Short(n float64) string {
	text := strconv.FormatFloat(n, 'f', 2, 64)
	if math.Abs(n) < 1 {
		text = strconv.FormatFloat(n, 'g', 3, 64)
	}

	rounded, _ := strconv.ParseFloat(text, 64) // it reads all that FormatFloat writes
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}

// maxDecimals is more than a person writes.
const maxDecimals = 9

// IsLong reports whether a number has the decimals of a division that does not come out even.
func IsLong(n float64) bool {
	_, decimals, _ := strings.Cut(strconv.FormatFloat(n, 'f', -1, 64), ".")
	return len(decimals) > maxDecimals
}

// Readable is Short for a long number, and exact for any other.
func Readable(n float64) string {
	if IsLong(n) {
		return Short(n)
	}
	return strconv.FormatFloat(n, 'f', -1, 64)
}
