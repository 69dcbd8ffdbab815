package console

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/weirhq/weir/coordinator/internal/bill"
	"github.com/weirhq/weir/coordinator/internal/handlers"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/credentials"
	"github.com/weirhq/weir/quota"
)

var errBillChanged = fmt.Errorf("%w: your decision was not saved, because the bill changed or was decided after you opened the page. "+
	"If it is still listed below, choose again", quota.ErrConflict)

// billFilter selects the bills to review or, with a Customer, one bill of any kind.
type billFilter struct {
	Meter, Period string
	Customer      []string
}

func billFilterIn(query url.Values) billFilter {
	return billFilter{query.Get("meter"), strings.TrimSpace(query.Get("period")), query["customer"]}
}

// Link returns the URL of the selected bills, with a notice unless done is empty.
func (f billFilter) Link(done string) string {
	target := link("usage-review", "meter", f.Meter, "period", f.Period, "done", done)
	if len(f.Customer) > 0 {
		target += "&" + url.Values{"customer": f.Customer}.Encode()
	}
	return target
}

type reviewView struct {
	billFilter
	Meters  []string
	Problem string
	Rows    []reviewRow
	// Unlisted counts the rows beyond Rows.
	Unlisted int64
	// CanDecide offers the buttons.
	CanDecide bool
}

// Title heads the page.
func (v reviewView) Title() string {
	if len(v.Customer) > 0 {
		return "Change a bill"
	}
	return "Bills to review"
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
			buttons = append(buttons, decisionButton{choice, label, after.Overage(), !after.Ended(time.Now()), agreedTerms(r.Verdict, after)})
		}
	}

	choices := r.Choices()
	add("kept", "Keep", choices.Kept)
	add("planned", "Bill by the plan", choices.Planned)
	return buttons
}

// ByPlan is the amount in the column Planned. For a row that needs no review, Suggested is only what it has now.
func (r reviewRow) ByPlan() quota.Amount {
	if planned := r.Choices().Planned; planned != nil && !r.ToReview() {
		return planned.Included()
	}
	return r.Suggested
}

// OverageByPlan is the overage beyond ByPlan.
func (r reviewRow) OverageByPlan() int64 {
	if planned := r.Choices().Planned; planned != nil && !r.ToReview() {
		return planned.Overage()
	}
	return r.SuggestedOverage()
}

// agreedTerms is what an admin agrees to with a button, and which decision they have seen. It has no overage
// while the period runs, since a busy customer's row would change before every click.
func agreedTerms(before *bill.Verdict, after *bill.Row) string {
	included := after.Included()
	terms := fmt.Sprintf("%d,%t,%t", included.Limit, included.Unlimited, before.ToReview())
	if before.Inclusion != nil {
		terms += fmt.Sprintf(",at%d", before.Inclusion.At.UnixMicro())
	}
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
	usageAPI handlers.Usage
}

func (pg *usageReviewPage) show(ctx context.Context, w http.ResponseWriter, r *request) error {
	pg.render(ctx, w, r, nil)
	return nil
}

// render lists the rows that the URL selects. refusal is nil, or says why a decision was not taken.
func (pg *usageReviewPage) render(ctx context.Context, w http.ResponseWriter, r *request, refusal error) {
	policies := pg.database.catalogue(ctx)
	v := reviewView{billFilter: billFilterIn(r.URL.Query()), CanDecide: r.user.May(credentials.Admin)}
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
	pg.layout.render(w, r, page{template: "usage-review", status: status, Title: v.Title(), Section: "Customers", View: v})
}

// decide bills one row by its plan or by an amount, or keeps its bill. The form names the row, and the URL holds the page's filter.
func (pg *usageReviewPage) decide(ctx context.Context, w http.ResponseWriter, r *request) error {
	if err := pg.database.outage(); err != nil {
		return err
	}
	decision, err := submittedDecision(r)
	if err != nil {
		return err
	}

	current, err := pg.stillOffers(ctx, decision, r.PostForm)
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

	redirect(w, billFilterIn(r.URL.Query()).Link("bill-"+r.PostForm.Get("choice")))
	return nil
}

func submittedDecision(r *request) (*weirv1.SetIncludedRequest, error) {
	form := r.PostForm
	decision := &weirv1.SetIncludedRequest{Meter: form.Get("meter"), Period: form.Get("period"), Customer: form["customer"], Message: form.Get("message")}
	if len(decision.GetCustomer()) == 0 || decision.GetPeriod() == "" { // the call would select other rows
		return nil, invalid("customer and period: both are required; use one of the row's buttons")
	}

	switch form.Get("choice") {
	case "planned":
		decision.Planned = true
	case "kept":
		decision.Keep = true
	case "amount":
		amount, err := r.number("included")
		decision.Amount = &amount
		return decision, err
	default:
		return nil, invalid("choice: must be planned, kept or amount; use one of the row's buttons")
	}

	if form.Get("included") != "" {
		return nil, invalid(`included: is only for "Include this amount"; press that button, or empty the field`)
	}
	return decision, nil
}

// stillOffers reports whether a decision has the terms of its button. An amount has those of Keep: the bill as it was shown.
func (pg *usageReviewPage) stillOffers(ctx context.Context, d *weirv1.SetIncludedRequest, form url.Values) (offers bool, err error) {
	terms := form.Get("kept")
	if d.GetPlanned() {
		terms = form.Get("planned")
	}

	trial := bill.IncludeRequest{Meter: d.GetMeter(), Period: d.GetPeriod(), Customer: d.GetCustomer(), Planned: d.GetPlanned(), Keep: !d.GetPlanned(), DryRun: true}
	_, err = pg.usageAPI.Ledger.Bills().Include(ctx, trial, func(before *bill.Verdict, after *bill.Row) {
		offers = offers || agreedTerms(before, after) == terms
	})
	return offers, err
}

// find returns the rows that a filter selects, and with an error those that it has found.
func (pg *usageReviewPage) find(ctx context.Context, f billFilter) (found bill.Review, err error) {
	bills := pg.usageAPI.Ledger.Bills()
	if len(f.Customer) == 0 {
		return bills.Review(ctx, f.Meter, f.Period)
	}

	trial := bill.IncludeRequest{Meter: f.Meter, Period: f.Period, Customer: f.Customer, Keep: true, DryRun: true}
	_, err = bills.Include(ctx, trial, func(row *bill.Verdict, _ *bill.Row) {
		found.Rows = append(found.Rows, row)
		found.Count++
	})
	return found, err
}

func (pg *usageReviewPage) read(ctx context.Context, policies *catalogue, v *reviewView) error {
	if err := pg.database.outage(); err != nil {
		return err
	}
	review, err := pg.find(ctx, v.billFilter)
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
		who, err := pg.linker.linkAccount(ctx, policies, policy, row.Account.Meter, row.Account.Customer)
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
