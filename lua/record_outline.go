package lua

import (
	"context"
	"strings"

	"github.com/weirhq/weir/internal/model/report"
)

// outlineFields are the fields of record.lua that make an outline, in the order in which outlineIn reads them.
var outlineFields = []any{"t", "s", "r", "o", "k", "x", "a", "y", "z", "d", "n"}

func outlineCall(ctx context.Context, key string) *call {
	return newCall(ctx, key, append([]any{"hmget", key}, outlineFields...)...)
}

// outlineIn decodes the reply to outlineCall. It reports false for a key that holds no record.
func outlineIn(c *call) (o report.Outline, ok bool) {
	values, _ := c.Val().([]any)
	if len(values) != len(outlineFields) {
		return o, false
	}
	next := func() (text string) {
		text, _ = values[0].(string)
		values = values[1:]
		return text
	}
	policy, terms, ok := strings.Cut(next(), " ")
	limit, _, _ := strings.Cut(terms, " ")
	spent, returned, others, credit, void := count(next()), count(next()), count(next()), count(next()), count(next())
	agreed, synced, reported, withdrawn, compared := count(next()), count(next()), count(next()), count(next()), next() == ""
	return report.Outline{
		Unsynced: synced < spent+returned, Unreported: reported < spent+returned, Empty: spent+returned+others+credit == 0,
		Alone:  spent > 0 && others == 0 && compared && agreed > 0 && withdrawn == 0,
		Policy: policy, Left: count(limit) + credit - void + returned - spent - others, Unagreed: spent + others - agreed,
	}, ok
}
