package console

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/control/bill"
	services "github.com/weirhq/weir/internal/rpc/control"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

type reviewView struct {
	Meters        []string
	Meter, Period string
	Problem       string
	Rows          []reviewRow
	// Unlisted counts the rows beyond Rows.
	Unlisted int64
	// CanDecide offers the buttons.
	CanDecide bool
}

type reviewRow struct {
	*bill.Verdict
	Who *customerLink
}

// usageReviewPage lists the rows about which an admin has to decide, and takes the decisions.
type usageReviewPage struct {
	layout   *layout
	database *database
	linker   *linker
	usageAPI services.Usage
}

func (pg *usageReviewPage) show(ctx context.Context, w http.ResponseWriter, r *request) error {
	policies := pg.database.catalogue(ctx)
	v := reviewView{Meter: r.Form.Get("meter"), Period: strings.TrimSpace(r.Form.Get("period")), CanDecide: r.user.May(policystore.Admin)}
	meters := bill.QuotasByMeter(policies.Set)
	if v.Meter != "" { // usage outlives its policies
		meters[v.Meter] = nil
	}
	v.Meters = slices.Sorted(maps.Keys(meters))

	status, problem := explain(pg.read(ctx, policies, &v))
	v.Problem = problem
	if status == http.StatusServiceUnavailable { // as on other pages, an outage is only shown
		status = http.StatusOK
	}
	pg.layout.render(w, r, page{template: "usage-review", status: status, Title: "Bills to review", Section: "Customers", View: v})
	return nil
}

// decide bills one row by its plan, or keeps its bill. The form names the row, and the URL holds the list's filter.
func (pg *usageReviewPage) decide(ctx context.Context, w http.ResponseWriter, r *request) error {
	if err := pg.database.outage(); err != nil {
		return err
	}

	form := r.PostForm
	choice := form.Get("choice")
	decision := &weirv1.SetIncludedRequest{
		Meter: form.Get("meter"), Period: form.Get("period"), Customer: form["customer"],
		Planned: choice == "planned", Keep: choice == "kept", Message: form.Get("message"),
	}
	if !decision.GetPlanned() && !decision.GetKeep() {
		return invalid("choice: must be planned or kept; use one of the row's buttons")
	}
	if len(decision.GetCustomer()) == 0 || decision.GetPeriod() == "" { // the call would select other rows
		return invalid("customer and period: both are required; use one of the row's buttons")
	}
	if _, err := pg.usageAPI.SetIncluded(ctx, decision); err != nil {
		return err
	}

	filter := r.URL.Query()
	redirect(w, link("usage-review", "meter", filter.Get("meter"), "period", filter.Get("period"), "done", "bill-"+choice))
	return nil
}

func (pg *usageReviewPage) read(ctx context.Context, policies *catalogue, v *reviewView) error {
	if err := pg.database.outage(); err != nil {
		return err
	}
	review, err := pg.usageAPI.Ledger.Bills().Review(ctx, v.Meter, v.Period)
	if err != nil && ctx.Err() == nil {
		return err
	}

	var incomplete error
	if err != nil {
		incomplete = fmt.Errorf("%w: there are too many rows to read them all; choose a meter and a period, or run weir usage include --dry-run", quota.ErrInvalid)
	}

	var links []*customerLink
	for _, row := range review.Rows {
		policy := row.Account.Policy
		if row.Planned != nil {
			policy = row.Planned.Policy
		}
		who, err := pg.linker.linkAccount(policies, policy, row.Account.Meter, row.Account.Customer)
		if err != nil {
			return err
		}
		v.Rows = append(v.Rows, reviewRow{row, who})
		links = append(links, who)
	}
	v.Unlisted = review.Count - int64(len(review.Rows))
	pg.linker.addNames(ctx, links)
	return incomplete
}
