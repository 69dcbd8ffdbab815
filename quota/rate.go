package quota

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// wholeNumber may have commas between its thousands.
const wholeNumber = `([1-9]\d{0,2}(?:,\d{3})+|\d+)`

var ratePattern = regexp.MustCompile(`^` + wholeNumber + ` ?(?:r|reqs?|requests?)? ?(?:/|per |an? |every ) ?([1-9]\d{0,3})? ?([a-z]+)(?: ?,? ?burst[ :=]+` + wholeNumber + `)?$`)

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
	count, units int64
	unit         rateUnit
	burst        *int64
}

func parseRate(text string) (rate, bool) {
	m := ratePattern.FindStringSubmatch(strings.Join(strings.Fields(strings.ToLower(text)), " "))
	if m == nil {
		return rate{}, false
	}
	number := func(digits string) int64 {
		n, _ := strconv.ParseInt(strings.ReplaceAll(digits, ",", ""), 10, 64) // an overflow yields the maximum, which Validate refuses
		return n
	}
	r := rate{count: number(m[1]), units: number(cmp.Or(m[2], "1"))}
	if m[4] != "" {
		r.burst = new(number(m[4]))
	}
	for _, r.unit = range rateUnits {
		if strings.Contains(" "+r.unit.names+" ", " "+m[3]+" ") {
			return r, true
		}
	}
	return rate{}, false
}

// expand sets the fields that the rate stands for under the policy's algorithm.
func (r rate) expand(p *Policy) (c checks) {
	span := time.Duration(r.units) * r.unit.length
	c.want(r.burst == nil || p.algorithm() == TokenBucket, "limit", "has a burst, which is for token buckets", "remove the burst")
	c.want(span > 0 || p.Algorithm == Quota, "limit", "is per calendar "+r.unit.period, "write algorithm: quota, or a rate per day")
	switch p.algorithm() {
	case TokenBucket:
		c.want(p.Capacity == nil && p.Refill() == 0, "limit", "is a rate, which already sets the capacity and refill", `remove those fields and write, for example, "60/min, burst 20"`)
		p.Capacity = cmp.Or(r.burst, &r.count)
		switch perUnit := float64(r.count) / float64(r.units); r.unit.length {
		case time.Second:
			p.RefillPerSecond = perUnit
		case time.Minute:
			p.RefillPerMinute = perUnit
		case time.Hour:
			p.RefillPerHour = perUnit
		default:
			p.RefillPerDay = float64(r.count) / (span.Hours() / 24)
		}
	case SlidingLog:
		c.want(p.Window == 0, "limit", "is a rate, which already sets the window", "remove window")
		p.Limit, p.Window = &r.count, Duration(span)
	case Quota:
		c.want(r.units == 1 && r.unit.period != "", "limit", "must be per hour, day, week, month or year in a quota", "change the rate or the algorithm")
		c.want(p.Period == "", "limit", "is a rate, which already sets the period", "remove period")
		p.Limit, p.Period = &r.count, r.unit.period
	case Concurrency:
		c.want(false, "limit", "cannot be a rate in a concurrency limit", "write the number of requests in flight")
	}
	return c
}
