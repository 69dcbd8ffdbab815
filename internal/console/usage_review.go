package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/control/bill"
	services "github.com/weirhq/weir/internal/rpc/control"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

var errBillChanged = fmt.Errorf("%w: your decision was not saved, because the bill changed or was decided after you opened the page. "+
	"If it is still listed below, choose again", quota.ErrConflict)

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

// decisionButton is one of the two decisions about a row.
type decisionButton struct {
	Choice, Label string
	Overage       int64
	// Running says that further usage can add to the overage.
	Running bool
	Terms   string
}

// Buttons leaves out the plan for a row that has no planned amount.
func (r reviewRow) Buttons() (buttons []decisionButton) {
	add := func(choice, label string, after *bill.Row) {
		if after != nil {
			buttons = append(buttons, decisionButton{choice, label, after.Overage(), !after.Ended(time.Now()), agreedTerms(after)})
		}
	}

	choices := r.Choices()
	add("planned", "Bill by the plan", choices.Planned)
	add("kept", "Keep", choices.Kept)
	return buttons
}

// agreedTerms is what an admin agrees to with a button. It has no overage while the period runs, since
// a busy customer's row would change before every click.
func agreedTerms(after *bill.Row) string {
	included := after.Included()
	terms := fmt.Sprintf("%d,%t", included.Limit, included.Unlimited)
	if after.Ended(time.Now()) {
		terms += fmt.Sprintf(",%d", after.Overage())
	}
	return terms
}

// usageReviewPage lists the rows about which an admin has to decide, and takes the decisions.
type usageReviewPage struct {
	layout   *layout
	database *database
	linker   *linker
	usageAPI services.Usage
}

func (pg *usageReviewPage) show(ctx context.Context, w http.ResponseWriter, r *request) error {
	pg.render(ctx, w, r, nil)
	return nil
}

// render lists the rows that the URL selects. refusal is nil, or says why a decision was not taken.
func (pg *usageReviewPage) render(ctx context.Context, w http.ResponseWriter, r *request, refusal error) {
	policies := pg.database.catalogue(ctx)
	filter := r.URL.Query()
	v := reviewView{Meter: filter.Get("meter"), Period: strings.TrimSpace(filter.Get("period")), CanDecide: r.user.May(policystore.Admin)}
	meters := bill.QuotasByMeter(policies.Set)
	if v.Meter != "" { // usage outlives its policies
		meters[v.Meter] = nil
	}
	v.Meters = slices.Sorted(maps.Keys(meters))

	status, problem := explain(cmp.Or(pg.read(ctx, policies, &v), refusal))
	v.Problem = problem
	if status == http.StatusServiceUnavailable { // as on other pages, an outage is only shown
		status = http.StatusOK
	}
	pg.layout.render(w, r, page{template: "usage-review", status: status, Title: "Bills to review", Section: "Customers", View: v})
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

	current, err := pg.stillOffers(ctx, decision, form.Get(choice))
	if err != nil {
		return err
	}
	if !current {
		pg.render(ctx, w, r, errBillChanged)
		return nil
	}
	if _, err := pg.usageAPI.SetIncluded(ctx, decision); err != nil {
		return err
	}

	filter := r.URL.Query()
	redirect(w, link("usage-review", "meter", filter.Get("meter"), "period", filter.Get("period"), "done", "bill-"+choice))
	return nil
}

// stillOffers reports whether a row is still to review, and a decision has the terms of its button.
func (pg *usageReviewPage) stillOffers(ctx context.Context, d *weirv1.SetIncludedRequest, terms string) (offers bool, err error) {
	trial := bill.Correction{Meter: d.GetMeter(), Period: d.GetPeriod(), Customer: d.GetCustomer(), Planned: d.GetPlanned(), Keep: d.GetKeep(), DryRun: true}
	_, err = pg.usageAPI.Ledger.Bills().Include(ctx, trial, func(before *bill.Verdict, after *bill.Row) {
		offers = offers || (before.ToReview() && agreedTerms(after) == terms)
	})
	return offers, err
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
