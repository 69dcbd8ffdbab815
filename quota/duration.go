package quota

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Duration is a time.Duration that documents and flags write as text: 60s, 15m, 24h, 7d, 1w.
type Duration time.Duration

// durationPart is a number and its unit.
var durationPart = regexp.MustCompile(`([0-9.]+)\pZ*([A-Za-z]+)\pZ*`)

// ParseDuration is time.ParseDuration with two more units, d (24 hours) and w (7 days).
// It also reads units as a rate has them: 30min, 2 hours.
func ParseDuration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(durationPart.ReplaceAllStringFunc(strings.TrimSpace(text), standardPart))
	if err != nil {
		return 0, fmt.Errorf("%w duration %q: write a number and a unit, such as 500ms, 60s, 15m, 24h, 7d or 1w", ErrInvalid, text)
	}
	return d, nil
}

// standardPart rewrites a durationPart for time.ParseDuration, which refuses what remains unknown.
func standardPart(part string) string {
	match := durationPart.FindStringSubmatch(part)
	number := match[1]
	name := match[2]
	count, err := strconv.ParseFloat(number, 64)
	unit, _ := findRateUnit(name)

	switch {
	case err != nil, unit.length == 0, name == "M": // which may mean months
		return number + name
	case unit.length > time.Hour:
		return strconv.FormatFloat(count*unit.length.Hours(), 'f', -1, 64) + "h"
	}
	return number + strings.Fields(unit.names)[0]
}

// MarshalText omits empty parts: 1m, not 1m0s. It writes no days or weeks, which older nodes cannot read.
func (d Duration) MarshalText() ([]byte, error) {
	s := time.Duration(d).String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return []byte(s), nil
}

// UnmarshalText reads what ParseDuration reads.
func (d *Duration) UnmarshalText(text []byte) error {
	v, err := ParseDuration(string(text))
	*d = Duration(v)
	return err
}

// DurationValue is a flag.Value and pflag.Value that reads what ParseDuration reads.
type DurationValue time.Duration

// DurationFlag sets *p to def and returns a flag value that stores into it:
//
//	flags.Var(quota.DurationFlag(&keep, 24*time.Hour), "keep", "how long to keep records")
func DurationFlag(p *time.Duration, def time.Duration) *DurationValue {
	*p = def
	return (*DurationValue)(p)
}

// Set implements flag.Value.
func (v *DurationValue) Set(text string) error { return (*Duration)(v).UnmarshalText([]byte(text)) }

// Type implements pflag.Value.
func (*DurationValue) Type() string { return "duration" }

// String implements flag.Value. Zero is "0", which pflag does not print as a default.
func (v *DurationValue) String() string {
	if *v == 0 {
		return "0"
	}
	return time.Duration(*v).String()
}
