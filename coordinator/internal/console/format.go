package console

import (
	"fmt"
	"html/template"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

var functions = template.FuncMap{
	"link": link, "count": count, "amount": amount, "percent": percent, "latency": latency, "when": when,
	"sentence": sentence, "customer": customerName, "join": strings.Join, "abs": math.Abs, "fillable": policystore.CanFill,
	"blockTimes": blockTimes, "why": why, "advice": advice, "breakdownLink": breakdownLink,
	"allowance": allowance, "audience": audience, "behaviour": behaviour, "algorithm": algorithmName,
}

// count writes 1234567 as 1,234,567.
func count(n int64) string {
	text := strconv.FormatInt(n, 10)
	for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// amount keeps one decimal below 10.
func amount(n float64) string {
	if tenths := math.Round(n * 10); math.Abs(n) < 10 && tenths != 0 {
		return decimal(tenths / 10)
	}
	return count(int64(math.Round(n)))
}

func decimal(n float64) string { return strconv.FormatFloat(n, 'f', -1, 64) }

// percentOf is 0 when the whole is.
func percentOf[N int64 | float64](part, whole N) float64 {
	if whole == 0 {
		return 0
	}
	return 100 * float64(part) / float64(whole)
}

// percent never rounds to 0 or up to 100.
func percent(p float64) string {
	switch {
	case p > 1e-9 && p < 0.1:
		return "<0.1%"
	case p > 99 && p < 100-1e-9:
		return "99%"
	}
	return amount(p) + "%"
}

func latency(d time.Duration) string { return amount(max(0.1, d.Seconds()*1000)) + " ms" }

func when(t time.Time) string { return t.UTC().Format("2 Jan 2006, 15:04 UTC") }

func duration(d time.Duration) string {
	text, _ := quota.Duration(d).MarshalText() // does not fail
	return string(text)
}

// sentence turns a message into a sentence. One that starts with "field:" keeps the field's spelling.
func sentence(text string) string {
	word, _, _ := strings.Cut(text, " ")
	if first, size := utf8.DecodeRuneInString(text); size > 0 && !strings.HasSuffix(word, ":") {
		text = string(unicode.ToUpper(first)) + text[size:]
	}
	if lastLine := text[strings.LastIndex(text, "\n")+1:]; strings.HasPrefix(lastLine, "  ") { // a command
		return text
	}
	if strings.HasSuffix(text, "?") {
		return text
	}
	return strings.TrimSuffix(text, ".") + "."
}

func customerName(values []string) string {
	if len(values) == 0 {
		return "All requests"
	}
	names := make([]string, len(values))
	for i, value := range values {
		switch names[i] = fmt.Sprintf("%.100s", value); {
		case value == "":
			names[i] = "(missing)"
		case names[i] != value:
			names[i] += "…"
		}
	}
	return strings.Join(names, " · ")
}

// some lists the first few items and counts the rest.
func some(items []string) string { return upTo(5, items) }

// upTo lists a few items, and counts the rest.
func upTo(few int, items []string) string {
	if len(items) > few {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:few], ", "), len(items)-few)
	}
	return strings.Join(items, ", ")
}
