package console

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/rpc/wire"
)

// terms is what a customer's page shows and offers of pending changes and caps.
type terms struct {
	// Changes has digests in place of secret values.
	Changes map[string]directory.Pending
	// Meters are those of the customer's quotas, and CapMeters those that can have a cap, or have one.
	Meters, CapMeters []string
}

func termsOf(policies *catalogue, c *directory.Customer, status *weirv1.CustomerStatus) terms {
	t := terms{Changes: policies.secrets.HidePending(c.Pending), CapMeters: slices.Collect(maps.Keys(c.Caps))}
	for _, applies := range status.GetPolicies() {
		if applies.GetMeter() != "" {
			t.Meters = append(t.Meters, applies.GetMeter())
		}
		if p := policies.Policy(applies.GetId()); p != nil && directory.TakesCap(p) {
			t.CapMeters = append(t.CapMeters, p.MeterName())
		}
	}
	slices.Sort(t.Meters)
	slices.Sort(t.CapMeters)
	t.Meters, t.CapMeters = slices.Compact(t.Meters), slices.Compact(t.CapMeters)
	return t
}

// changePlan also tells what became of a pending change.
func (pa *profileActions) changePlan(ctx context.Context, w http.ResponseWriter, r *request) error {
	e, err := submittedPlan(r.PostForm)
	if err != nil {
		return pa.conclude(ctx, w, r, "plan", err)
	}
	before, err := pa.editCustomer(ctx, r, e)
	notice := "plan"
	switch _, wasPending := before.Pending[planAttribute]; {
	case err != nil:
	case e.Schedule != nil && e.Schedule[planAttribute].Value != before.Attributes[planAttribute]:
		notice = "plan-later"
	case wasPending:
		notice = "plan-instead"
	}
	return pa.conclude(ctx, w, r, notice, err)
}

func submittedPlan(form url.Values) (e directory.Edit, err error) {
	now := slices.Contains([]string{"", "now"}, strings.ToLower(strings.TrimSpace(form.Get("at"))))
	switch plan := strings.TrimSpace(form.Get("plan")); {
	case plan == "":
		return e, invalid("plan: enter the name of a plan")
	case now && form.Get("periodOf") == "":
		e.Attributes = map[string]string{planAttribute: plan}
	default:
		e.Schedule, err = scheduledPlan(plan, form)
	}
	return e, err
}

// scheduledPlan returns a change to a plan at the time that a form gives.
func scheduledPlan(plan string, form url.Values) (map[string]directory.Scheduled, error) {
	when, err := directory.ParseWhen("from", strings.TrimSpace(form.Get("at")))
	when.Meter = form.Get("periodOf")
	return map[string]directory.Scheduled{planAttribute: {Value: plan, When: when}}, err
}

func (pa *profileActions) cancelChange(ctx context.Context, r *request) error {
	name := r.PostForm.Get("attribute")
	before, err := pa.editCustomer(ctx, r, directory.Edit{Cancel: []string{name}})
	if _, wasPending := before.Pending[name]; err == nil && !wasPending {
		return invalid("no change of %.64q is pending any more; if it has happened, change it back", name)
	}
	return err
}

func (pa *profileActions) setCap(ctx context.Context, r *request) error {
	meter, text := r.PostForm.Get("meter"), strings.TrimSpace(r.PostForm.Get("cap"))
	e := directory.Edit{RemoveCaps: []string{meter}}
	if text != "" {
		limit, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return invalid("cap: enter a whole number, or nothing to remove the cap")
		}
		e = directory.Edit{Caps: map[string]int64{meter: limit}}
	}
	_, err := pa.editCustomer(ctx, r, e)
	return err
}

// editCustomer changes the customer that a form names, and returns them as they were.
func (pa *profileActions) editCustomer(ctx context.Context, r *request, e directory.Edit) (directory.Customer, error) {
	before, err := pa.submittedCustomer(ctx, r)
	if err != nil {
		return before, err
	}
	e.ID = before.ID
	a, err := pa.appAPI.UpdateCustomer(ctx, &weirv1.UpdateCustomerRequest{Customer: wire.EditMessage(&e), Message: r.PostForm.Get("message")})
	r.warnings = a.GetWarnings()
	return before, err
}
