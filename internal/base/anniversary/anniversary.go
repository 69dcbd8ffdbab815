// Package anniversary reads the date on which a yearly quota starts: 03-15, or a whole date such
// as 2027-03-15, which stands for 15 March of every year.
package anniversary

import "time"

const layout = "01-02"

// Remedy says how to write an anniversary.
const Remedy = "write the month and day, such as 03-15, or the contract's date, such as 2027-03-15"

// Valid reports whether a text is an anniversary.
func Valid(text string) bool {
	_, withoutYear := time.Parse(layout, text)
	_, withYear := time.Parse(time.DateOnly, text)
	return withoutYear == nil || withYear == nil
}

// Short returns an anniversary without its year.
func Short(text string) string { return text[max(0, len(text)-len(layout)):] }

// MonthAndDay returns 1 January for an empty or invalid text.
func MonthAndDay(text string) (month time.Month, day int) {
	date, err := time.Parse(layout, Short(text))
	if err != nil {
		return time.January, 1
	}
	return date.Month(), date.Day()
}
