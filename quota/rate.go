package quota

import (
	"cmp"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strings"
	"time"

	"github.com/weirhq/weir/internal/base/decimal"
)

// spanText has groups for the number of a time, and for its unit with any further parts: 1h30m.
const spanText = `(\d[\d,_.]*)? ?([a-z]+(?: ?\d+ ?[a-z]+)*?)`

var ratePattern = regexp.MustCompile(`^(` + numberText + `)(?i: ?(?:r|reqs?|requests?|calls?)? ?(?:/|per |an? |every ) ?` + spanText + `| ?[rq]p([smhd]))` +
	`(?:(?i: ?,? ?burst[ :=]+)(` + numberText + `))?$`)

// rateUnit is a unit of time in a rate. A month or year has no fixed length, and a second or minute is no period.
type rateUnit struct {
	names  string
	length time.Duration
	period string
}

var rateUnits = []rateUnit{
	{names: "s sec secs second seconds", length: time.Second},
	{names: "m min mins minute minutes", length: time.Minute},
	{names: "h hr hrs hour hours", length: time.Hour, period: PeriodHour},
	{names: "d day days", length: 24 * time.Hour, period: PeriodDay},
	{names: "w wk week weeks", length: 7 * 24 * time.Hour, period: PeriodWeek},
	{names: "mo month months", period: PeriodMonth},
	{names: "y yr year years", period: PeriodYear},
}

// rate is a limit in words, such as "1,000/min, burst 200" or "10 per 15 minutes": count per units times unit.
type rate struct {
	count *big.Rat
	units float64
	unit  rateUnit
	burst *int64
	// capitalM says that the unit was written M, which is read as minutes and may have meant months.
	capitalM bool
}

func parseRate(text string) (rate, bool) {
	m := ratePattern.FindStringSubmatch(strings.Join(strings.Fields(text), " "))
	if m == nil {
		return rate{}, false
	}
	count, ok := parseNumber(m[1])
	if !ok {
		return rate{}, false
	}
	r := rate{count: count, capitalM: m[3] == "M"}
	if m[5] != "" {
		burst, ok := parseNumber(m[5])
		if !ok || !burst.IsInt() || ambiguous(m[5], false) {
			return rate{}, false
		}
		r.burst = new(roundedUp(burst))
	}
	r.units, r.unit, ok = parseSpan(cmp.Or(m[2], "1"), m[3]+m[4])
	return r, ok
}

// parseSpan reads the time of a rate. One that only ParseDuration reads, such as 500ms or 1h30m,
// is returned in seconds.
func parseSpan(number, name string) (units float64, unit rateUnit, ok bool) {
	count, ok := parseNumber(number)
	if !ok || count.Sign() == 0 || ambiguous(number, false) {
		return 0, rateUnit{}, false
	}

	if unit, ok := findRateUnit(name); ok {
		units, _ = count.Float64()
		return units, unit, true
	}

	span, err := ParseDuration(digitSeparators.Replace(number) + name)
	seconds, _ := findRateUnit("s")
	return span.Seconds(), seconds, err == nil && span > 0
}

func findRateUnit(name string) (rateUnit, bool) {
	for _, unit := range rateUnits {
		if strings.Contains(" "+unit.names+" ", " "+strings.ToLower(name)+" ") {
			return unit, true
		}
	}
	return rateUnit{}, false
}

// roundedUp returns the maximum for a number that is too large, which Validate refuses.
func roundedUp(n *big.Rat) int64 {
	f, _ := n.Float64()
	return int64(min(math.Ceil(f), 1<<62))
}

// expand sets the fields that the rate stands for under the policy's algorithm.
func (r rate) expand(p *Policy) (c checks) {
	span := time.Duration(min(math.Round(r.units*float64(r.unit.length)), 1<<62)) // Validate refuses that
	c.want(r.burst == nil || p.algorithm() == TokenBucket, "limit", "has a burst, which is for token buckets", "remove the burst")
	c.want(span > 0 || p.Algorithm == Quota, "limit", "is per calendar "+r.unit.period, "write algorithm: quota, or a rate per day")
	c.want(r.count.IsInt() || p.algorithm() == TokenBucket, "limit", "has a fraction, which is for token buckets", `write a whole number in a longer time, such as "1 per 2 seconds"`)
	exact, _ := r.count.Float64()
	count := roundedUp(r.count)
	switch p.algorithm() {
	case TokenBucket:
		c.want(p.Capacity == nil && p.Refill() == 0, "limit", "is a rate, which already sets the capacity and refill", `remove those fields and write, for example, "60/min, burst 20"`)
		p.Capacity = cmp.Or(r.burst, &count)
		switch perUnit := exact / r.units; r.unit.length {
		case time.Second:
			p.RefillPerSecond = perUnit
		case time.Minute:
			p.RefillPerMinute = perUnit
		case time.Hour:
			p.RefillPerHour = perUnit
		default:
			p.RefillPerDay = exact / (r.units * r.unit.length.Hours() / 24)
		}
	case SlidingLog:
		c.want(p.Window == 0, "limit", "is a rate, which already sets the window", "remove window")
		p.Limit, p.Window = &count, Duration(span)
	case Quota:
		c.want(r.units == 1 && r.unit.period != "", "limit", "must be per hour, day, week, month or year in a quota", "change the rate or the algorithm")
		c.want(p.Period == "", "limit", "is a rate, which already sets the period", "remove period")
		p.Limit, p.Period = &count, r.unit.period
	case Concurrency:
		c.want(false, "limit", "cannot be a rate in a concurrency limit", "write the number of requests in flight")
	}
	return c
}

// maxRateUnits bounds the time of the rates that fractionalRate tries.
const maxRateUnits = 3600

// fractionalRate writes a refill that has no short decimal form as a rate that gives exactly it,
// such as 1000/7d. It returns "" for any other refill.
func (n *Numbers) fractionalRate() string {
	perUnit := n.RefillPerSecond + n.RefillPerMinute + n.RefillPerHour + n.RefillPerDay
	if n.Capacity == nil || !decimal.IsLong(perUnit) {
		return ""
	}
	unit := map[float64]string{n.RefillPerSecond: "s", n.RefillPerMinute: "m", n.RefillPerHour: "h", n.RefillPerDay: "d"}[perUnit]

	capacity := float64(*n.Capacity)
	if units := math.Round(capacity / perUnit); capacity/units == perUnit {
		return fmt.Sprintf("%.0f/%.0f%s", capacity, units, unit)
	}
	for units := 2.0; units <= maxRateUnits; units++ {
		if count := math.Round(perUnit * units); count/units == perUnit {
			return fmt.Sprintf("%.0f/%.0f%s, burst %.0f", count, units, unit, capacity)
		}
	}
	return ""
}
