package quota

import (
	"reflect"

	"go.yaml.in/yaml/v4"
)

// shorthand collects the fields that stand for others: a rate in limit, and burst.
type shorthand struct {
	rate  *yaml.Node
	burst *int64
}

// read takes an entry if it is one of them.
func (s *shorthand) read(d *decoder, e entry) bool {
	switch {
	case e.name == "burst":
		d.fill(e.path, e.value, reflect.ValueOf(&s.burst).Elem())
	case e.name == "limit" && e.value.ShortTag() == "!!str" && !decodeScalar(e.value, reflect.ValueOf(new(int64)).Elem()):
		s.rate = e.value
	default:
		return false
	}
	return true
}

// expand sets the fields that they stand for, and returns the rate if there is a valid one.
func (s *shorthand) expand(d *decoder, p *Policy) (r rate, ok bool) {
	if s.rate != nil {
		switch r, ok = parseRate(s.rate.Value); {
		case ambiguous(s.rate.Value, false):
			d.ambiguous("limit", s.rate.Value)
		case ok:
			d.addAll(r.expand(p))
		default:
			d.add("limit", "must be a whole number or a rate", `write for example 10, "5 per minute" or "1,000/min, burst 200"`)
		}
		if d.reported["limit"] { // the fields that it would have set are not missing as well
			d.reported["period"] = true
			for field := range amountFields {
				d.reported[field] = true
			}
		}
	}
	if s.burst != nil {
		var c checks
		c.want(p.algorithm() == TokenBucket, "burst", "is for algorithm token-bucket, not "+p.algorithm(), "change the algorithm or remove the field")
		c.want(r.burst == nil && (s.rate != nil || p.Capacity == nil), "burst", "is another name for the capacity, which is already set", "remove one of the two")
		c.want(!p.Unlimited, "burst", "contradicts unlimited: true", "remove one of the two")
		c.want(*s.burst >= 0 && *s.burst <= maxCount, "burst", "must be between 0 and 2^40", "write how many requests may arrive at once")
		if d.addAll(c); len(c) == 0 {
			p.Capacity = s.burst
		}
	}
	return r, ok
}
