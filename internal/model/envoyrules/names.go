package envoyrules

import (
	"slices"
	"strconv"
	"strings"
)

// DescriptorName returns the descriptor attribute: the entry keys, separated by commas.
func DescriptorName(keys []string) string { return strings.Join(numbered(keys), ",") }

// AttributeNames returns the attribute that holds each entry. An entry named domain or
// descriptor becomes domain2 or descriptor2, since those attributes are taken.
func AttributeNames(keys []string) []string { return numbered(keys, "domain", "descriptor") }

// numbered tells equal keys apart: generic_key, generic_key2. It returns keys itself if none changes.
func numbered(keys []string, taken ...string) []string {
	names := keys
	for i, key := range keys {
		name := key
		for n := 2; slices.Contains(names[:i], name) || slices.Contains(taken, name); n++ {
			name = key + strconv.Itoa(n)
		}
		if name != key {
			names = slices.Clone(names)
			names[i] = name
		}
	}
	return names
}
