package envoyrules

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirhq/weir/internal/base/keyhash"
)

const (
	// maxName is the longest name that serves as an id by itself.
	maxName    = 60
	maxID      = 64
	hashDigits = 10
)

var notInID = regexp.MustCompile(`[^A-Za-z0-9_.:/-]+`)

// nameOf names a rule after its place in the tree, as in web/path:login/remote_address.
func nameOf(domain string, chain []level) string {
	parts := []string{domain}
	for _, l := range chain {
		parts = append(parts, strings.TrimSuffix(l.Key+":"+l.shownValue(), ":"))
	}
	return strings.Trim(notInID.ReplaceAllString(strings.Join(parts, "/"), "-"), "-")
}

// countNames finds the rules that differ only in characters which an id cannot have.
func (i *importer) countNames(domain string, above []level, siblings []rule) {
	for _, r := range siblings {
		chain := append(slices.Clone(above), level{rule: r})
		if r.limits() {
			i.namesakes[nameOf(domain, chain)]++
		}
		i.countNames(domain, chain, r.Rules)
	}
}

// id returns a rule's name, and adds a hash of the rule to one that is too long or not its own. Overrides
// and usage belong to the id, so it must not pass to another rule when the configuration is imported again.
func (i *importer) id(domain string, chain []level) string {
	name := nameOf(domain, chain)
	if len(name) <= maxName && i.namesakes[name] <= 1 {
		return name
	}

	place := []string{domain}
	for _, l := range chain {
		place = append(place, l.Key, l.Value)
	}
	suffix := "-" + keyhash.Of(fmt.Sprintf("%q", place)).Hex()[:hashDigits]
	return name[:min(len(name), maxID-len(suffix))] + suffix
}
