package directory

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weirhq/weir/quota"
)

const (
	// MaxCaps bounds the caps of a customer.
	MaxCaps = 32
	// MaxCap bounds each of them, as it does a policy's limit.
	MaxCap = 1 << 40
	// CapPrefix precedes a meter in a spreadsheet's header, and in errors about its cap.
	CapPrefix = ReservedPrefix + "cap."
)

// TakesCap reports whether a customer's cap can apply to a policy. With any other key, it would bound only a part of their usage.
func TakesCap(p *quota.Policy) bool {
	return p.Algorithm == quota.Quota && !p.Shadow && len(p.Key) == 1 && p.Key[0] == CustomerAttribute
}

// CapBinds reports whether a cap denies checks that a quota with this amount would admit, or pass to its overflow quota.
func CapBinds(limit int64, p *quota.Policy, amount quota.Amount) bool {
	stopsOverflow := limit == amount.Limit && p.Overflow != ""
	return p.Soft || amount.Unlimited || limit < amount.Limit || stopsOverflow
}

// SetCap replaces the cap of a meter.
func (c *Customer) SetCap(meter string, limit int64) {
	if c.Caps == nil {
		c.Caps = map[string]int64{}
	}
	c.Caps[meter] = limit
}

func checkCaps(caps map[string]int64) (problems []*FieldError) {
	if len(caps) > MaxCaps {
		return []*FieldError{{"caps", fmt.Sprintf("%d are too many; keep at most %d", len(caps), MaxCaps)}}
	}
	for _, meter := range slices.Sorted(maps.Keys(caps)) {
		if limit := caps[meter]; limit < 0 || limit > MaxCap {
			problems = append(problems, &FieldError{CapPrefix + meter, fmt.Sprintf("cannot be %d; use a whole number from 0 to 2^40, or remove the cap", limit)})
		}
	}
	return problems
}
