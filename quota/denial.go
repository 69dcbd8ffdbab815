package quota

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Denial is what a client is told when a policy's limit is used up. Each field is optional.
type Denial struct {
	// Message is plain text on one line. It replaces Weir's own sentence.
	Message string `yaml:"message,omitempty" json:"message,omitempty"`
	// URL leads to a remedy, such as a page that sells credits.
	URL string `yaml:"url,omitempty" json:"url,omitempty"`
	// Status is 402, 403 or 429. It is 429 when absent.
	Status int `yaml:"status,omitempty" json:"status,omitempty"`
}

// nginx gets a denial in a header, and fails open if the headers exceed its buffer, which
// is 4 KiB by default. JSON can make these texts six times as long.
const (
	maxDenialMessage = 300
	maxDenialURL     = 200
)

var denialStatuses = []int{402, 403, 429}

func (c *checks) denial(p *Policy) {
	d := p.Denial
	c.want(!p.Soft, "denial", "has no effect in a soft quota, which denies nothing", "remove one of the two")
	c.want(len(d.Message) <= maxDenialMessage, "denial.message", fmt.Sprintf("has %d bytes, and may have %d", len(d.Message), maxDenialMessage),
		"shorten it, and link to the rest with url")
	c.want(utf8.ValidString(d.Message) && !strings.ContainsFunc(d.Message, unicode.IsControl), "denial.message", "must be one line without control characters",
		"to wrap it in the file, start it with > instead of |")
	c.want(d.URL == "" || isWebURL(d.URL), "denial.url", fmt.Sprintf("must be an http or https URL of at most %d bytes, without spaces or credentials", maxDenialURL),
		"write for example https://example.com/pricing")
	if d.Status != 0 {
		c.denialStatus(d.Status)
	}
}

func (c *checks) denialStatus(status int) {
	c.want(slices.Contains(denialStatuses, status), "denial.status", fmt.Sprintf("cannot be %d", status), "use 402, 403 or 429")
}

func isWebURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || len(text) > maxDenialURL || !utf8.ValidString(text) || unprintable(text) || strings.Contains(text, " ") {
		return false
	}
	return (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" && u.User == nil
}
