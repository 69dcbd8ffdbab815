// Package decimal writes numbers for people.
package decimal

import (
	"math"
	"strconv"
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
