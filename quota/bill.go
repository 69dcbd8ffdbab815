package quota

import (
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// billAll is the entry of a Bill that stands for every status.
const billAll = "all"

var billedStatuses = regexp.MustCompile(`^[2-5](xx|\d\d)$`)

// Bill lists the answers that a quota bills: statuses such as "404", classes such as "3xx", or "all".
type Bill []string

// Includes reports whether an answer with this HTTP status is billed. A success always is.
// An empty Bill includes every status below 500.
func (b Bill) Includes(status int) bool {
	if len(b) == 0 {
		return status < http.StatusInternalServerError
	}

	class := strconv.Itoa(status/100) + "xx"
	return status < http.StatusMultipleChoices || slices.ContainsFunc(b, func(entry string) bool {
		return entry == billAll || entry == class || entry == strconv.Itoa(status)
	})
}

// normal returns the same text for bills that differ only in their order, or in naming successes.
func (b Bill) normal() string {
	switch {
	case len(b) == 0:
		return "none"
	case slices.Contains(b, billAll):
		return billAll
	}

	others := slices.DeleteFunc(slices.Sorted(slices.Values(b)), func(entry string) bool { return strings.HasPrefix(entry, "2") })
	return "[" + strings.Join(append([]string{"2xx"}, others...), ", ") + "]"
}

func (c *checks) bill(b Bill) {
	for i, entry := range b {
		path := fmt.Sprintf("bill[%d]", i)
		c.want(entry == billAll || billedStatuses.MatchString(entry), path, fmt.Sprintf("%q is not a status from 200 to 599, or a class of them", clip(entry)),
			"write a list such as [2xx, 3xx, 404], or all")
		c.want(entry != billAll || len(b) == 1, path, "all leaves the other entries without effect", "remove all, or the others")
		c.want(slices.Index(b, entry) == i, path, "appears twice", "remove one of the two")
	}
}
