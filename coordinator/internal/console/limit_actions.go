package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/weirhq/weir/coordinator/internal/fleet"
	"github.com/weirhq/weir/coordinator/internal/handlers"
	editing "github.com/weirhq/weir/coordinator/internal/policies"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

// target is the limit that an action changes.
type target struct {
	policy *quota.Policy
	key    []string
}

func (t target) attributes() map[string]string { return editing.KeyAttributes(t.policy, t.key) }

// limitActions serves the forms of a customer's page that change one limit.
type limitActions struct {
	database      *database
	cluster       *cluster
	subjectFinder *subjectFinder
	customerPage  *customerPage
	fleet         fleet.Fleet
	policyAPI     handlers.Policies
	usageAPI      handlers.Usage
}

// act runs an action of the customer page. After an error, the page shows the form as it was submitted.
func (la *limitActions) act(name string, action func(context.Context, *request, target) error) handler {
	return func(ctx context.Context, w http.ResponseWriter, r *request) error {
		policies := la.database.catalogue(ctx)
		s, err := la.subjectFinder.find(ctx, policies, referenceIn(r.URL.Query()))
		if err != nil {
			return err
		}
		p, err := policies.find(r.PostForm.Get("target"))
		if err != nil {
			return err
		}
		if attribute := lacks(p, s.matched); attribute != "" {
			return invalid("%s: is missing, and policy %s counts by it; add it to the look-up", attribute, p.ID)
		}
		if s.form.Unseen && slices.Contains(p.Key, directory.KeyAttribute) {
			return errUnseenKey
		}

		problem := action(ctx, r, target{p, keyValues(p, s.matched)})
		return la.customerPage.conclude(ctx, w, r, name, problem, func(v *customerView) {
			for _, k := range v.Cards {
				if k.Policy.ID == p.ID {
					k.keepInputs(name, r.PostForm)
				}
			}
		})
	}
}

func defaultInputs(k *card) url.Values {
	rate, per := refill(&k.Policy.Numbers)
	inputs := url.Values{
		"refill": {decimal(rate)}, "per": {per}, "window": {duration(time.Duration(k.Policy.Window))},
		"expires": {"1d"}, "fill": {"on"},
		"grant": {"console-" + rand.Text()}, // a form that is sent twice grants once
	}
	if size := cmp.Or(k.Policy.Capacity, k.Policy.Limit); size != nil {
		inputs.Set("limit", strconv.FormatInt(*size, 10))
	}
	if k.Policy.Unlimited {
		inputs.Set("unlimited", "on")
	}
	if k.Override != nil {
		inputs.Set("expires", "unchanged")
	}
	return inputs
}

func (k *card) keepInputs(action string, form url.Values) {
	if k.Open = action; action == "override" { // browsers omit unchecked boxes
		k.Inputs.Del("fill")
		k.Inputs.Del("unlimited")
	}
	maps.Copy(k.Inputs, form)
}

// Expiries lists the choices for the end of an override.
func (k *card) Expiries() []choice {
	choices := []choice{{"In 1 hour", "1h"}, {"In 1 day", "1d"}, {"In 1 week", "1w"}, {"In 30 days", "30d"}}
	if k.hasPeriods() || len(k.BillingMeters) == 1 {
		choices = append(choices, choice{"At the end of the period", directory.PeriodEnd})
	} else {
		for _, meter := range k.BillingMeters {
			choices = append(choices, choice{"At the end of the period of " + meter, directory.PeriodEnd + " " + meter})
		}
	}

	choices = append(choices, choice{"Never", "never"})
	if k.Override != nil {
		choices = append(choices, choice{"Unchanged", "unchanged"})
	}
	return choices
}

// offerPeriodEnds lets the overrides of a customer of the directory end with their billing period.
func offerPeriodEnds(cards []*card) {
	var meters []string
	for _, k := range cards {
		if k.hasPeriods() && !k.Policy.Shadow && (k.Matches || k.Conditional) {
			meters = append(meters, k.Policy.MeterName())
		}
	}
	slices.Sort(meters)
	meters = slices.Compact(meters)

	for _, k := range cards {
		if k.CountsByKey() || slices.Contains(k.Policy.Key, directory.CustomerAttribute) {
			k.BillingMeters = meters
		}
	}
}

func (k *card) hasPeriods() bool { return k.IsQuota() && k.Policy.Period != quota.PeriodLifetime }

func (*card) RefillUnits() []string { return []string{"second", "minute", "hour", "day"} }

// submittedNumbers reads an override's numbers. Those that the form has no field for are kept.
func submittedNumbers(r *request, p *quota.Policy, existing *quota.Override) (n quota.Numbers, err error) {
	if n.Unlimited = r.PostForm.Has("unlimited"); n.Unlimited {
		return n, nil
	}
	typed := map[string]any{"limit": strings.TrimSpace(r.PostForm.Get("limit"))}
	switch p.Algorithm {
	case quota.Quota, quota.Concurrency:
	case quota.SlidingLog:
		typed["window"] = r.PostForm.Get("window")
	default:
		field, known := refillFields[r.PostForm.Get("per")]
		if !known {
			return n, invalid("per: must be second, minute, hour or day")
		}
		typed = map[string]any{"capacity": typed["limit"], field: strings.TrimSpace(r.PostForm.Get("refill"))}
	}
	n, err = quota.DecodeNumbers(typed)
	if faults, ok := errors.AsType[*quota.InvalidError](err); ok {
		for i, problem := range faults.Problems { // name the form's fields
			if problem.Path == "capacity" {
				faults.Problems[i].Path = "limit"
			} else if strings.HasPrefix(problem.Path, "refill") {
				faults.Problems[i].Path = "refill"
			}
		}
	}
	if p.Algorithm == quota.Concurrency {
		n.Lease = cmp.Or(editing.InForce(p, existing).Lease, p.Lease)
	}
	return n, err
}

// refillFields names the field of a policy for each choice of RefillUnits.
var refillFields = map[string]string{"second": "refillPerSecond", "minute": "refillPerMinute", "hour": "refillPerHour", "day": "refillPerDay"}

// addSubmittedEnd gives a change the form's date, or without one its choice of Expiries.
func addSubmittedEnd(change *weirv1.SetOverrideRequest, form url.Values, existing *quota.Override) (err error) {
	if text := strings.TrimSpace(form.Get("endsOn")); text != "" {
		date, err := time.Parse(time.DateOnly, text)
		if err != nil || date.IsZero() {
			return invalid("date: enter one such as 2027-03-04, or leave it empty")
		}
		change.Override.Expires = timestamppb.New(date)
		return nil
	}

	if kind, meter, _ := strings.Cut(form.Get("expires"), " "); kind == directory.PeriodEnd {
		change.PeriodEnd = true
		change.Meter = meter
		return nil
	}

	change.Override.Expires, err = submittedExpiry(form.Get("expires"), existing)
	return err
}

// submittedExpiry returns nil for an override that stays.
func submittedExpiry(text string, existing *quota.Override) (*timestamppb.Timestamp, error) {
	unchanged := text == "unchanged" && existing != nil
	switch {
	case text == "never", unchanged && existing.Expires.IsZero():
		return nil, nil
	case unchanged:
		return timestamppb.New(existing.Expires), nil
	}
	d, err := quota.ParseDuration(text)
	if err != nil {
		return nil, invalid("expires: choose when the override ends")
	}
	return timestamppb.New(time.Now().Add(d)), nil
}

func (la *limitActions) override(ctx context.Context, r *request, t target) error {
	fill := r.PostForm.Has("fill")
	if err := editing.CheckFill(t.policy); fill && err != nil {
		return err
	}
	existing, err := la.policyAPI.FindOverride(ctx, t.policy, t.key)
	if err != nil {
		return err
	}
	numbers, err := submittedNumbers(r, t.policy, existing)
	if err != nil {
		return err
	}
	if _, err := t.policy.With(numbers); err != nil {
		return err
	}
	o := &weirv1.Override{Policy: t.policy.ID, Key: t.key, Message: r.PostForm.Get("message")}
	change := &weirv1.SetOverrideRequest{Override: o}
	if err := addSubmittedEnd(change, r.PostForm, existing); err != nil {
		return err
	}
	if o.Numbers, err = wire.JSON[*structpb.Struct](numbers); err != nil {
		return err
	}
	if err := la.setOverride(ctx, r, change); err != nil {
		return err
	}
	if fill {
		return confirmed(la.policyAPI.Fill(ctx, t.policy, t.key, r.user.Name))
	}
	return confirmed(la.policyAPI.Await(ctx, t.policy, t.key))
}

// setOverride keeps the store's message, which quotes the key, off the page.
func (la *limitActions) setOverride(ctx context.Context, r *request, change *weirv1.SetOverrideRequest) error {
	a, err := la.policyAPI.SetOverride(ctx, change)
	r.warnings = a.GetWarnings()
	switch {
	case errors.Is(err, quota.ErrNotFound):
		return fmt.Errorf("%w: the override or its policy no longer exists", quota.ErrNotFound)
	case errors.Is(err, quota.ErrUnavailable), errors.Is(err, context.DeadlineExceeded):
		return errDatabase
	case errors.Is(err, wire.ErrOutdated):
		return errors.Unwrap(err)
	}
	return err
}

func (la *limitActions) removeOverride(ctx context.Context, r *request, t target) error {
	o := &weirv1.Override{Policy: t.policy.ID, Key: t.key, Message: r.PostForm.Get("message")}
	if err := la.setOverride(ctx, r, &weirv1.SetOverrideRequest{Override: o, Remove: r.PostForm.Get("remove")}); err != nil {
		return err
	}
	return confirmed(la.policyAPI.Await(ctx, t.policy, t.key))
}

// confirmed makes an error of the nodes that did not confirm a change.
func confirmed(unconfirmed []string, err error) error {
	if err == nil && len(unconfirmed) > 0 {
		return fmt.Errorf("%w: the change is saved, but %s did not confirm it; see the overview", quota.ErrUnavailable, some(unconfirmed))
	}
	return err
}

func (la *limitActions) reset(ctx context.Context, r *request, t target) error {
	nodes := la.cluster.candidates()
	if len(nodes) == 0 {
		return errNoNodes
	}
	a, err := la.fleet.Node(nodes[0].URL).ResetAs(ctx, &weirv1.ResetAsRequest{
		Request: &weirv1.ResetRequest{Attributes: t.attributes(), Policies: []string{t.policy.ID}}, Actor: r.user.Name,
	})
	if err != nil {
		return nodeError(nodes[0].Name, err)
	}
	r.warnings = a.GetWarnings()
	return nil
}
