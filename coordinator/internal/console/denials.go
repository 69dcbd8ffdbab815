package console

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/weirhq/weir/coordinator/internal/denials"
	"github.com/weirhq/weir/internal/base/moment"
	"github.com/weirhq/weir/internal/model/denial"
	"github.com/weirhq/weir/internal/model/directory"
	subjects "github.com/weirhq/weir/internal/model/subject"
	"github.com/weirhq/weir/quota"
)

const (
	maxDenialRows = 200
	// minutesPerBar makes the bars of a day wide enough to see.
	minutesPerBar = 10
)

// denialTable is the answer to a search in the history by minute.
type denialTable struct {
	denials.Range
	Rows, Remainders []historyRow
	Omitted          int64
	Warnings         []string
	// Missing says why the history could not be read.
	Missing string
}

type historyRow struct {
	denials.Sum
	Who *customerLink
	// BlockLink is empty if the user may not block, or there is nothing to block. A customer's row leads to their page instead.
	BlockLink string
}

// Reason is a string, as in the daily counts, with which the row shares a template.
func (r historyRow) Reason() string { return string(r.Sum.Reason) }

// When writes the row's minutes.
func (r historyRow) When() string {
	const day, clock = "2 Jan, ", "15:04"
	first := r.Minute.Format(day + clock)
	switch {
	case r.Last.Equal(r.Minute):
		return first
	case denial.DayOf(r.Last).Equal(denial.DayOf(r.Minute)):
		return first + " to " + r.Last.Format(clock)
	}
	return first + " to " + r.Last.Format(day+clock)
}

// Heading names what the rows count. A policy that has changed its mode has rows of both kinds.
func (t denialTable) Heading() string {
	rows := slices.Concat(t.Rows, t.Remainders)
	switch {
	case !slices.ContainsFunc(rows, func(r historyRow) bool { return r.Shadow }):
		return "Denied"
	case slices.ContainsFunc(rows, func(r historyRow) bool { return !r.Shadow }):
		return "Denied, or would have been,"
	}
	return "Would have been denied"
}

// LastMinute is the last that was searched.
func (t denialTable) LastMinute() time.Time { return t.Until.Add(-time.Nanosecond) }

// denialReader reads the tables of denials that several pages show.
type denialReader struct {
	database *database
	cluster  *cluster
	linker   *linker
	history  denials.History
	searches slowSearches
}

func (d *denialReader) read(ctx context.Context, r *request, q denials.Query) (t denialTable) {
	var found denials.Result
	t.Missing = d.database.try(ctx, func(ctx context.Context) (err error) {
		found, err = d.searches.run(ctx, d.history, q)
		if errors.Is(err, denials.ErrOff) {
			return invalid("%s", err)
		}
		return err
	})
	t.Range, t.Omitted, t.Warnings = found.Range, found.Omitted, found.Warnings
	health := d.cluster.health()
	var links []*customerLink
	for _, sum := range found.Sums {
		row := historyRow{Sum: sum, Who: newSubjectLink(sum.Subject.Pairs(), sum.Customer, sum.Policy)}
		if sum.Customer != "" && row.Who.Link != "" {
			row.Who.Link += "&day=" + sum.Last.Format(time.DateOnly)
		}
		if r.canManage(d.database) && sum.Reason != denial.Block && sum.Customer == "" {
			row.BlockLink = blockLink(health.withoutProxies(sum.Subject.Pairs()))
		}
		t.Rows, links = append(t.Rows, row), append(links, row.Who)
	}
	for _, sum := range found.Remainders {
		t.Remainders = append(t.Remainders, historyRow{Sum: sum})
	}
	d.linker.addNames(ctx, links)
	return t
}

// attributesIn returns the attributes of a subject that a request can carry.
func attributesIn(pairs []string) map[string]string {
	attributes := map[string]string{}
	for _, pair := range pairs {
		if name, value, _ := strings.Cut(pair, "="); value != "" && !subjects.Altered(value) {
			attributes[name] = value
		}
	}
	return attributes
}

// newSubjectLink leads to the explanation of a subject. customer and policy may be empty.
func newSubjectLink(pairs []string, customer, policy string) *customerLink {
	attributes := attributesIn(pairs)
	if customer != "" {
		attributes[directory.CustomerAttribute] = customer
	}
	who := &customerLink{Key: customerName(pairs), id: attributes[directory.CustomerAttribute], digest: attributes[directory.KeyAttribute]}
	if len(attributes) > 0 || policy != "" {
		who.Link = reference{public: attributes, Policy: policy}.Link("subject")
	}
	return who
}

// spelling returns the id of the policy that a text names in any letter case, or else the text.
func (c *catalogue) spelling(text string) string {
	text = strings.TrimSpace(text)
	i := slices.IndexFunc(c.Policies, func(p quota.Policy) bool { return strings.EqualFold(p.ID, text) })
	if i < 0 || c.Policy(text) != nil {
		return text
	}
	return c.Policies[i].ID
}

// allDenialsView is the page with all denials.
type allDenialsView struct {
	denialTable
	Problem string
	Inputs  url.Values
	// Subject names the attributes that are searched for, and Kept holds their parameters.
	Subject  string
	Kept     map[string]string
	Policies []string
}

// denialsPage searches the history of denials.
type denialsPage struct {
	layout       *layout
	database     *database
	denialReader *denialReader
}

func (pg *denialsPage) show(ctx context.Context, w http.ResponseWriter, r *request) error {
	policies := pg.database.catalogue(ctx)
	ref := referenceIn(r.Form)
	v := allDenialsView{Inputs: r.Form, Kept: map[string]string{}, Policies: ids(policies.Policies[:min(len(policies.Policies), maxEdited)])}
	var shown []string
	for _, name := range slices.Sorted(maps.Keys(ref.public)) {
		v.Kept[attributePrefix+name] = ref.public[name]
		shown = append(shown, name+"="+ref.public[name])
	}
	v.Subject = strings.Join(shown, " · ")
	q := denials.Query{Attributes: ref.public}
	q.Range = denials.Range{Policy: policies.spelling(ref.Policy), ByMinute: r.Form.Get("by") == "minute", Limit: maxDenialRows}
	p := page{template: "denials", Title: "Denials", Section: "Hot spots"}
	var err error
	q.Since, q.Until, err = moment.Range(r.Form.Get("since"), r.Form.Get("until"), time.Now().UTC())
	if err := cmp.Or(err, q.Validate()); err != nil {
		p.status, v.Problem = explain(invalid("%s", err))
	} else {
		p.live = true
		v.denialTable = pg.denialReader.read(ctx, r, q)
	}
	p.View = v
	pg.layout.render(w, r, p)
	return nil
}
