package console

import (
	"cmp"
	"net/url"
	"slices"
	"time"

	"github.com/weirhq/weir/coordinator/internal/bill"
	"github.com/weirhq/weir/coordinator/internal/usage"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/credentials"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/quota"
)

// card is one policy applied to one customer.
type card struct {
	// Policy has the numbers in force, including an override.
	Policy   *quota.Policy
	Customer []string
	// Name shows those values. KeyName is the API key among them, if a customer has or had it.
	Name, KeyName string
	Matches       bool
	// Conditional says that the policy matches only with further attributes, such as a route.
	Conditional bool
	// Excluded says that the policy's conditions rule out this customer of the directory.
	Excluded bool
	// Own says that the policy is a rate limit of this subject alone, so that its reset is harmless.
	Own bool
	// Lacks names a key attribute that was not given.
	Lacks string
	// Unseen says that checks use the balance of an API key's unhashed form, which is not known.
	Unseen bool
	// Decision is nil for an unlimited or unseen key, and when no node answered.
	Decision *weirv1.Decision
	// Recent is set when the key is among the denied hot spots.
	Recent   *weirv1.HotSpot
	Override *quota.Override
	Usage    []*weirv1.UsageEntry
	// Decided holds an admin's included amounts, by period.
	Decided map[string]*bill.Inclusion
	// TopUps are those of the running period.
	TopUps []usage.Grant
	// Days is nil without usage in the chart's range.
	Days *barChart
	// Breakdown is that of the latest period with usage, or nil.
	Breakdown *breakdownSummary
	// Afterwards has the numbers that apply once the override has expired.
	Afterwards *quota.Policy
	// NextCalendar says when a new billing day, time zone or period starts, if one is scheduled.
	NextCalendar string
	// BillingMeters are those of the customer's quotas with periods, if the key names the customer.
	BillingMeters []string
	// Missing says why the override and the usage are unknown.
	Missing string
	// Inputs are the values of the forms, and Open names the one that was refused.
	Inputs url.Values
	Open   string
	// user is who reads the page.
	user credentials.Token
}

func (k *card) IsQuota() bool { return k.Policy.Algorithm == quota.Quota }

func (k *card) CountsByKey() bool { return slices.Contains(k.Policy.Key, directory.KeyAttribute) }

func (k *card) IsBucket() bool {
	return cmp.Or(k.Policy.Algorithm, quota.TokenBucket) == quota.TokenBucket
}

func (k *card) Denies() bool { return !k.Excluded && denies(k.Decision) }

// PerRegion reports whether a request can spend only its own region's balance.
func (k *card) PerRegion() bool {
	return !k.Policy.Shared() || k.IsBucket() && k.Policy.MaxWait == 0 && k.Policy.BorrowWait != nil && *k.Policy.BorrowWait == 0
}

// Measured reports whether the decision holds a balance.
func (k *card) Measured() bool {
	d := k.Decision
	return d != nil && !d.GetUnlimited() && !slices.Contains([]string{quota.ByFailure, quota.ByDeadline, quota.ByMissingKey}, d.GetSource())
}

// Spare reports whether a quota has nothing left, and denies nothing only because the one that overflows to it has room.
func (k *card) Spare() bool {
	hard := k.IsQuota() && !k.Policy.Soft && !k.Policy.Shadow
	return hard && k.Measured() && k.Decision.GetAllowed() && k.Decision.GetRemaining() <= 0 && k.Decision.GetOverflow() == ""
}

// Size is the limit, including this period's top-ups.
func (k *card) Size() int64 {
	return max(k.Decision.GetLimit()+k.granted(), k.Decision.GetRemaining())
}

// TopUpPending reports that the balance has a top-up whose size the usage history does not show.
func (k *card) TopUpPending() bool {
	return k.IsQuota() && k.Decision.GetRemaining() > k.Decision.GetLimit()+k.granted()
}

func (k *card) granted() int64 { return k.running().GetGranted() }

// running returns the reported usage of the period that the next request would count in, or nil.
func (k *card) running() *weirv1.UsageEntry {
	for _, e := range k.Usage {
		if e.GetEnd() == nil || e.GetEnd().AsTime().After(time.Now()) {
			return e
		}
	}
	return nil
}

// Download returns the URL of this customer's usage as CSV.
func (k *card) Download() string {
	return link("usage.csv") + "?" + url.Values{"meter": {k.Policy.MeterName()}, "customer": k.Customer, "daily": {"on"}}.Encode()
}

func (k *card) PercentLeft() float64 { return percentOf(k.Decision.GetRemaining(), k.Size()) }

// Remedy says what would let a denied request through.
func (k *card) Remedy() string {
	wait := time.Duration(k.Decision.GetRetryAfterMs()) * time.Millisecond
	switch {
	case k.Decision.GetSource() == quota.ByMissingKey:
		return "Requests pass only when they carry " + k.Decision.GetMissingKey() + "."
	case k.Decision.GetSource() == quota.ByFailure && outage.KeptWhole(k.Policy):
		return "Redis does not answer, so the nodes keep this limit in memory, and it is used up. Requests pass as it refills, or with a higher limit." + k.whoCanRaise()
	case k.Decision.GetSource() == quota.ByFailure:
		return "Redis, or the region that keeps this limit, does not answer. Requests can pass when it is back."
	case k.Decision.GetSource() == quota.ByDeadline:
		return "The other regions did not answer in time. Look again."
	case k.Decision.GetSource() == quota.ByUnconfirmed:
		return "The limit may not be used up: other regions did not answer in time. Requests can pass when they do."
	case k.Decision.GetCapped():
		return "The customer's own cap is reached. Raise or remove it to let requests through." + k.whoCan(credentials.Manager, "A manager can do that.")
	case k.IsQuota():
		return k.quotaRemedy(wait) + k.whoCan(credentials.Manager, "A manager can top up.") + k.whoCanRaise()
	case wait == 0:
		return "Waiting does not help. A higher limit lets requests through." + k.whoCanRaise()
	case k.Policy.Algorithm == quota.Concurrency:
		return "All slots are in use. The next request passes when one finishes, or with a higher limit." + k.whoCanRaise()
	case wait > time.Second:
		wait = wait.Round(time.Second)
	}
	return "The next request passes in " + duration(wait) + ". A reset helps once; a higher limit keeps requests passing." +
		k.whoCan(credentials.Editor, "An editor or admin can reset or raise the limit.")
}

// quotaRemedy does not say which quota renews: with an overflow, the wait is the shorter one of both.
func (k *card) quotaRemedy(wait time.Duration) string {
	waiting := "Waiting does not help."
	if wait > 0 {
		waiting = "Requests pass again on " + when(time.Now().Add(wait).Round(time.Minute)) + "."
	}
	if wait > 0 && !k.hasPeriods() {
		waiting = "These credits do not renew, but the quota that overflows to them does. " + waiting
	}

	if needed := k.Needed(); needed > 1 {
		return waiting + " To let them through now, top up or raise the limit by at least " + count(needed) + "."
	}
	return waiting + " A top-up or a higher limit lets requests through now."
}

func (k *card) whoCanRaise() string {
	return k.whoCan(credentials.Editor, "An editor or admin can raise the limit.")
}

// whoCan returns a further sentence for a user who lacks a role.
func (k *card) whoCan(role, sentence string) string {
	if k.user.May(role) {
		return ""
	}
	return " " + sentence
}
