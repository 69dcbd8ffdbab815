package console

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/weirhq/weir/coordinator/internal/customers"
	"github.com/weirhq/weir/coordinator/internal/denials"
	"github.com/weirhq/weir/coordinator/internal/handlers"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/paging"
	"github.com/weirhq/weir/internal/model/denial"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/naming"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/internal/sheet"
)

// maxListedQuotas is how many quotas a row of the list shows.
const maxListedQuotas = 2

// selection is the part of the directory that a list or a download shows.
type selection struct {
	searched
	// NoLimit selects the customers to whom no policy applies.
	NoLimit bool
}

// customersPage lists, searches and exports the directory.
type customersPage struct {
	layout       *layout
	database     *database
	sealer       *sealer
	downloader   *downloader
	customerPage *customerPage
	lookupPage   *lookupPage
	customerAPI  handlers.Customers
	denials      denials.Store
}

func (pg *customersPage) selectionOf(form url.Values) (selection, error) {
	text, err := pg.sealer.searchIn(form)
	s := selection{text, form.Has("no-limit")}
	if s.NoLimit && s.Search != "" {
		return s, invalid("the customers without a limit cannot be searched; search all customers")
	}
	return s, err
}

// Link returns the URL of a page for this selection. after is empty on the first page.
func (s selection) Link(page, after string) string {
	if s.NoLimit {
		return link(page, "no-limit", "true", "after", after)
	}
	return link(page, "search", s.Sealed, "after", after)
}

type customersView struct {
	directory.Found
	selection
	Rows []customerRow
	// NoLimitCount counts all pages of the selection NoLimit.
	NoLimitCount   int64
	After, Missing string
}

// Shown returns the search for its field. One that has found nobody may be an API key.
func (v customersView) Shown() string {
	if len(v.Rows) == 0 {
		return ""
	}
	return v.Search
}

// customerRow is a customer without secret values and ended keys.
type customerRow struct {
	directory.Customer
	Status *customers.Status
	// Matched names the attributes that the search has found.
	Matched []string
	// Quotas are the fullest ones, and MoreQuotas counts the others.
	Quotas     []quotaUse
	MoreQuotas int
	// Denied counts the denials of today and yesterday.
	Denied int64
}

type quotaUse struct{ customers.QuotaUse }

// Percent exceeds 100 with an overage, and is 0 without a limit.
func (u quotaUse) Percent() float64 {
	switch {
	case u.Unlimited:
		return 0
	case u.Allowed <= 0 && u.Used > 0:
		return 100
	}
	return percentOf(u.Used, u.Allowed)
}

// show lists the directory. While that is empty, the look-up takes its place.
func (pg *customersPage) show(ctx context.Context, w http.ResponseWriter, r *request) (err error) {
	v := customersView{After: r.Form.Get("after")}
	v.selection, err = pg.selectionOf(r.Form)
	if err != nil {
		return err
	}
	if key := pg.lookupPage.endedKey(ctx, v.Search); key != "" {
		return pg.lookupPage.redirectToCustomer(ctx, w, r, url.Values{attributePrefix + directory.KeyAttribute: {key}})
	}
	if naming.IsIdentifier(v.Search) {
		return pg.lookupPage.redirectToCustomer(ctx, w, r, url.Values{"other": {v.Search}})
	}
	v.Missing = pg.database.try(ctx, func(ctx context.Context) error { return pg.read(ctx, &v) })
	switch {
	case v.Key != nil:
		return pg.lookupPage.redirectToCustomer(ctx, w, r, url.Values{attributePrefix + directory.KeyAttribute: {v.Key.Hash.Hex()}})
	case v.Missing == "" && v.Total == 0 && v.Search == "":
		return pg.customerPage.show(ctx, w, r)
	}
	pg.layout.render(w, r, page{template: "customers", Title: "Customers", Section: "Customers", View: v})
	return nil
}

func (pg *customersPage) read(ctx context.Context, v *customersView) (err error) {
	store := pg.customerAPI.Store
	if v.NoLimit {
		v.Found, v.NoLimitCount, err = store.WithoutLimit(ctx, v.After, pageSize)
	} else {
		v.Found, err = store.Search(ctx, directory.Query{Text: v.Search, After: v.After, Limit: pageSize})
	}
	if err != nil {
		return err
	}
	statuses, err := store.Statuses(ctx, v.Customers)
	if err != nil {
		return err
	}
	secrets := pg.database.catalogue(ctx).secrets
	for i, customer := range v.Customers {
		row := customerRow{Customer: customer, Status: &statuses[i]}
		if v.Search != "" {
			row.Matched = customers.MatchingAttributes(v.Search, &customer, secrets)
		}
		row.Attributes, row.Keys = secrets.Hide(customer.Attributes), customer.KeysAt(time.Now())
		v.Rows = append(v.Rows, row)
	}
	return pg.addActivity(ctx, v)
}

// addActivity gives the rows their use of quotas and their recent denials. Its queries depend on the page's size only.
func (pg *customersPage) addActivity(ctx context.Context, v *customersView) error {
	var ids []string
	for _, customer := range v.Customers {
		ids = append(ids, customer.ID)
	}
	yesterday := denial.DayOf(time.Now()).AddDate(0, 0, -1)
	denied, err := pg.denials.Totals(ctx, ids, yesterday)
	if err != nil {
		return err
	}

	for i := range v.Rows {
		row := &v.Rows[i]
		uses, err := pg.customerAPI.Store.QuotaUses(ctx, &v.Customers[i], row.Status)
		if err != nil {
			return err
		}
		row.Quotas, row.MoreQuotas = fullestQuotas(uses)
		row.Denied = denied[row.ID]
	}
	return nil
}

// fullestQuotas leaves out the quotas that allow nothing and were not used, such as credits that nobody has bought.
func fullestQuotas(uses []customers.QuotaUse) (fullest []quotaUse, more int) {
	for _, use := range uses {
		if use.Unlimited || use.Allowed > 0 || use.Used > 0 {
			fullest = append(fullest, quotaUse{use})
		}
	}
	slices.SortStableFunc(fullest, func(a, b quotaUse) int { return cmp.Compare(b.Percent(), a.Percent()) })

	more = max(0, len(fullest)-maxListedQuotas)
	return fullest[:len(fullest)-more], more
}

func (pg *customersPage) download(ctx context.Context, w http.ResponseWriter, r *request) error {
	s, err := pg.selectionOf(r.Form)
	if err != nil {
		return err
	}
	return pg.downloader.send(ctx, w, r, "customers.csv", func(ctx context.Context, file io.Writer) error {
		return sheet.Export(file, func(after string) (directory.Found, error) {
			found, err := pg.customerAPI.ListCustomers(ctx, &weirv1.ListCustomersRequest{Search: s.Search, NoLimit: s.NoLimit, PageToken: after, PageSize: paging.Max})
			if err != nil {
				return directory.Found{}, err
			}
			return wire.CustomerPage(found)
		})
	})
}
