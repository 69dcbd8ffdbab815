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

var daysOrWeeks = regexp.MustCompile(`[0-9.]+[dw]`)

// ParseDuration is time.ParseDuration with two more units: d (24 hours) and w (7 days).
func ParseDuration(text string) (time.Duration, error) {
	inHours := daysOrWeeks.ReplaceAllStringFunc(strings.TrimSpace(text), func(part string) string {
		days, err := strconv.ParseFloat(part[:len(part)-1], 64)
		if err != nil {
			return part // time.ParseDuration refuses it
		}
		if strings.HasSuffix(part, "w") {
			days *= 7
		}
		return strconv.FormatFloat(days*24, 'f', -1, 64) + "h"
	})
	d, err := time.ParseDuration(inHours)
	if err != nil {
		return 0, fmt.Errorf("%w duration %q: write a number and a unit, such as 500ms, 60s, 15m, 24h, 7d or 1w", ErrInvalid, text)
	}
	return d, nil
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
