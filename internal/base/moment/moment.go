// Package moment reads past times as people write them.
package moment

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/weirhq/weir/quota"
)

// Layout writes a minute with its zone. Range reads the result in that zone.
const Layout = "2006-01-02 15:04 MST"

// maxBytes is above any time with its zone.
const maxBytes = 200

var (
	zoneSuffix  = regexp.MustCompile(`(?:\d(Z)|:\d\d(?:\.\d+)?([+-]\d\d(?::?\d\d)?)| ((?:UTC|GMT)?[+-]\d\d?(?::?\d\d)?|[A-Z]{3,5}|utc|gmt|[A-Z]\w+/[\w/+-]+))$`)
	offset      = regexp.MustCompile(`([+-])(\d\d?):?(\d\d)?$`)
	clockSuffix = regexp.MustCompile(`(?i)(?:^|[ T])(?:at )?(\d\d?(?::\d\d){1,2}(?:\.\d+)?(?: ?[ap]m)?|\d\d? ?[ap]m)$`)

	clockLayouts = []string{"15:04", "15:04:05", "3:04pm", "3:04:05pm", "3pm"}
	dateLayouts  = []string{time.DateOnly, "2 Jan 2006", "2 January 2006", "Jan 2 2006", "January 2 2006"}
)

// Range reads the two ends of a range, each a date, a time of day, both, or a time before now. The end includes the
// minute or the day that it names. An end that is empty stays zero. Times without a zone are in that of now, and
// until takes a missing zone or date from since. The results are in the zone that was meant.
func Range(since, until string, now time.Time) (start, end time.Time, err error) {
	day := now
	if since != "" {
		from, err := parse(since, now, now)
		if err != nil {
			return start, end, fmt.Errorf("since: %w", err)
		}
		start = from.start
		now = now.In(start.Location())
		if !from.relative {
			day = start
		}
	}
	if until == "" {
		return start, end, nil
	}
	to, err := parse(until, now, day)
	if err != nil {
		return start, end, fmt.Errorf("until: %w", err)
	}
	return start, to.end, nil
}

// span is the minute or the day that a text names.
type span struct {
	start, end time.Time
	relative   bool
}

// parse reads one text. day is the date for a time of day that has none.
func parse(text string, now, day time.Time) (span, error) {
	if len(text) > maxBytes {
		return span{}, fmt.Errorf(`is longer than %d bytes; write a time such as 2h or "yesterday 14:05"`, maxBytes)
	}
	rest := strings.Join(strings.Fields(strings.ReplaceAll(text, ",", " ")), " ")
	if ago, ok := parseAgo(rest); ok {
		start := now.Add(-ago).Truncate(time.Minute)
		return span{start, start.Add(time.Minute), true}, nil
	}
	rest, zone, err := cutZone(rest, now)
	if err != nil {
		return span{}, err
	}
	unreadable := fmt.Errorf(`cannot read %.100q; write a time such as 2h, 14:05, "yesterday 14:05" or "2026-12-24 14:05 Europe/Berlin"`, text)
	match := clockSuffix.FindStringSubmatch(rest)
	if match != nil {
		rest = strings.TrimSpace(strings.TrimSuffix(rest, match[0]))
	}
	day, ok := day.In(zone), match != nil
	if rest != "" {
		day, ok = parseDate(rest, now.In(zone))
	}
	if !ok {
		return span{}, unreadable
	}
	if match == nil {
		start := time.Date(day.Year(), day.Month(), day.Day(), 0, 0, 0, 0, zone)
		return span{start: start, end: start.AddDate(0, 0, 1)}, nil
	}
	clock, ok := parseAny(clockLayouts, strings.ToLower(strings.ReplaceAll(match[1], " ", "")))
	if !ok {
		return span{}, unreadable
	}
	start := time.Date(day.Year(), day.Month(), day.Day(), clock.Hour(), clock.Minute(), 0, 0, zone)
	return span{start: start, end: start.Add(time.Minute)}, nil
}

func parseAgo(text string) (time.Duration, bool) {
	if strings.EqualFold(text, "now") {
		return 0, true
	}
	ago, err := quota.ParseDuration(strings.TrimSuffix(text, " ago"))
	return ago, err == nil && ago >= 0
}

// cutZone removes the zone from the end of a text. It returns that of now if there is none.
func cutZone(text string, now time.Time) (rest string, zone *time.Location, err error) {
	match := zoneSuffix.FindStringSubmatch(text)
	if match == nil {
		return text, now.Location(), nil
	}
	name := cmp.Or(match[1], match[2], match[3])
	rest = strings.TrimSpace(strings.TrimSuffix(text, name))
	if parts := offset.FindStringSubmatch(name); parts != nil && !strings.Contains(name, "/") {
		hours, _ := strconv.Atoi(parts[1] + parts[2]) // the pattern has checked both
		minutes, _ := strconv.Atoi(parts[1] + cmp.Or(parts[3], "0"))
		if max(hours, -hours) <= 14 && max(minutes, -minutes) < 60 {
			return rest, time.FixedZone("", 3600*hours+60*minutes), nil
		}
	}
	switch strings.ToUpper(name) {
	case "Z", "UTC", "GMT":
		return rest, time.UTC, nil
	}
	for _, season := range []time.Time{now, now.AddDate(0, -4, 0), now.AddDate(0, -8, 0)} {
		if abbreviation, seconds := season.Zone(); abbreviation == name {
			return rest, time.FixedZone(name, seconds), nil
		}
	}
	if zone, err := time.LoadLocation(name); err == nil && strings.Contains(name, "/") { // other abbreviations are ambiguous
		return rest, zone, nil
	}
	return "", nil, fmt.Errorf("the time zone %.50q is unknown or ambiguous; write UTC, an offset such as +01:00, or a name such as Europe/Berlin", name)
}

// parseDate takes a weekday, or a date without a year, for the latest such day up to today.
func parseDate(text string, now time.Time) (time.Time, bool) {
	switch strings.ToLower(text) {
	case "today":
		return now, true
	case "yesterday":
		return now.AddDate(0, 0, -1), true
	}
	for daysAgo := range 366 {
		day := now.AddDate(0, 0, -daysAgo)
		for _, layout := range []string{"Monday", "Mon", "2 Jan", "2 January", "Jan 2", "January 2", "Mon 2 Jan"} {
			if strings.EqualFold(day.Format(layout), text) {
				return day, true
			}
		}
	}
	return parseAny(dateLayouts, text)
}

func parseAny(layouts []string, text string) (time.Time, bool) {
	for _, layout := range layouts {
		if t, err := time.Parse(layout, text); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}
