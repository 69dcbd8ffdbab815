package wire

import (
	"cmp"
	"slices"
)

// Rank returns the n items with the highest counts, without those that count nothing. Ties keep their order.
func Rank[T any](items []T, n int, count func(T) int64) []T {
	items = slices.DeleteFunc(slices.Clone(items), func(item T) bool { return count(item) == 0 })
	slices.SortStableFunc(items, func(a, b T) int { return cmp.Compare(count(b), count(a)) })
	return slices.Clone(items[:min(n, len(items))]) // lets go of the rest
}

// Hottest returns the n busiest keys, followed by the n most denied of the others.
func Hottest[T comparable](keys []T, n int, checks, denied func(T) int64) []T {
	busiest := Rank(keys, n, checks)
	others := slices.DeleteFunc(slices.Clone(keys), func(key T) bool { return slices.Contains(busiest, key) })
	return append(busiest, Rank(others, n, denied)...)
}
