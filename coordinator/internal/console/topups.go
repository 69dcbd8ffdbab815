package console

import (
	"context"
	"fmt"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/quota"
)

// Needed is the least top-up after which a quota that denies has room again, or 0.
func (k *card) Needed() int64 {
	if !k.IsQuota() || !k.Denies() || !k.Measured() {
		return 0
	}

	var used int64
	for _, part := range k.Decision.GetParts() { // which are ahead of the reports
		used += part.GetUsed()
	}
	return max(0, used-k.running().GetWaived()-k.granted()-k.Decision.GetLimit()) + 1
}

// Overage is that of the running period, as of the last usage report.
func (k *card) Overage() int64 { return k.running().GetOverage() }

// Counted is the running period's usage that counts against the limit, as of the same report.
func (k *card) Counted() int64 {
	e := k.running()
	return max(0, e.GetUsed()-e.GetWaived()-e.GetGranted())
}

// OverageWithout is what Overage would be after the withdrawal of some units.
func (k *card) OverageWithout(units int64) int64 {
	e := k.running()
	if e == nil || e.Included == nil {
		return 0
	}
	return max(0, e.GetUsed()-e.GetWaived()-e.GetIncluded()-e.GetGranted()+units)
}

func (la *limitActions) grant(ctx context.Context, r *request, t target) error {
	units, err := r.number("amount")
	if err != nil {
		return err
	}
	a, err := la.usageAPI.Grant(ctx, &weirv1.GrantRequest{
		Id: r.PostForm.Get("grant"), Policy: t.policy.ID, Attributes: t.attributes(), Amount: units, Message: r.PostForm.Get("message"),
	})
	if err != nil {
		return err
	}
	return delivered("top-up", a.GetPendingRegions())
}

func (la *limitActions) withdraw(ctx context.Context, r *request, _ target) error {
	id := r.PostForm.Get("topUp")
	if id == "" {
		return invalid("top-up: choose the one to withdraw")
	}
	a, err := la.usageAPI.WithdrawGrant(ctx, &weirv1.WithdrawGrantRequest{Id: id, Message: r.PostForm.Get("message")})
	if err != nil {
		return err
	}
	return delivered("withdrawal", a.GetPendingRegions())
}

// delivered makes an error of the regions that a change has not reached.
func delivered(change string, pending []string) error {
	if len(pending) == 0 {
		return nil
	}
	return fmt.Errorf("%w: the %s is saved, but %s did not answer and will receive it later", quota.ErrUnavailable, change, some(pending))
}
