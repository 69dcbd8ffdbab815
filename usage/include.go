package usage

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/bill"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// Include sets or keeps the included amount of entries, and passes each to changed. inForce returns
// what a check would include now, for each of some entries. It is for Weir's own use.
func (l *Ledger) Include(ctx context.Context, c bill.Correction,
	inForce func([]Entry) ([]quota.Amount, error), changed func(before, after Entry),
) error {
	f := Filter{Meter: c.Meter, Period: c.Period, Customer: c.Customer}
	if err := cmp.Or(checkCorrection(c), l.checkFilter(ctx, f)); err != nil {
		return err
	}
	if err := l.refreshFullest(ctx, f); err != nil {
		return err
	}
	raised, err := l.findRaisedAmounts(ctx, l.newIncludedSources(ctx, nil))
	if err != nil {
		return err
	}

	walk := l.walkSorted
	if c.Period == "" {
		walk = l.WalkRunning
	}
	hasRows := false
	err = walk(ctx, f, func(page []Entry) error {
		hasRows = true
		limits, err := inForce(page)
		if err != nil {
			return err
		}

		changes, err := planInclusions(c, raised, page, limits)
		if err == nil && !c.DryRun {
			err = l.saveInclusions(ctx, c, changes)
		}
		if err != nil {
			return err
		}

		for _, change := range changes {
			changed(change.before, change.after)
		}
		return nil
	})
	if err == nil && !hasRows {
		return fmt.Errorf("%w: meter %s has no such row in %s; check the customer and the period with weir usage export",
			quota.ErrNotFound, c.Meter, cmp.Or(c.Period, "the current period"))
	}
	return err
}

func checkCorrection(c bill.Correction) error {
	switch {
	case c.Meter == "":
		return fmt.Errorf("%w: meter: is required; a policy without a meter uses its id", quota.ErrInvalid)
	case c.Amount != nil && c.Keep:
		return fmt.Errorf("%w: keep: leaves the amount as it is; give either amount or keep", quota.ErrInvalid)
	case c.Amount != nil && (*c.Amount < 0 || *c.Amount > maxGranted):
		return fmt.Errorf("%w: amount: must be between 0 and %d", quota.ErrInvalid, maxGranted)
	case !plainText(c.Message):
		return fmt.Errorf("%w: message: must be one line of at most %d bytes", quota.ErrInvalid, maxText)
	}
	return nil
}

// inclusionChange is a completed entry around a correction.
type inclusionChange struct{ before, after Entry }

func planInclusions(c bill.Correction, raised *raisedAmounts, page []Entry, inForce []quota.Amount) (changes []inclusionChange, err error) {
	explicit := len(c.Customer) > 0 && (c.Amount != nil || c.Keep)
	for i, e := range page {
		e = e.completed()
		x, tooHigh, err := raised.of(e)
		if err != nil {
			return nil, err
		}
		if !tooHigh && !explicit {
			continue
		}

		amount := x.meant
		if c.Keep {
			amount = e.included()
		} else if c.Amount != nil {
			amount = quota.Amount{Limit: *c.Amount}
		}

		after := e
		after.Inclusion = &bill.Inclusion{Amount: amount, At: time.Now().UTC(), InForce: inForce[i]}
		changes = append(changes, inclusionChange{e, after})
	}
	return changes, nil
}

// saveInclusions writes the audit log first, since a repeated call would not select a saved row.
func (l *Ledger) saveInclusions(ctx context.Context, c bill.Correction, changes []inclusionChange) error {
	if len(changes) == 0 {
		return nil
	}

	var logged []policystore.AuditEntry
	byKey := map[string]*bill.Inclusion{}
	for _, change := range changes {
		entry, err := change.auditEntry(c)
		if err != nil {
			return err
		}
		logged = append(logged, entry)
		byKey[change.after.Account.Key] = change.after.Inclusion
	}
	if err := l.policies.Record(ctx, logged); err != nil {
		return err
	}

	err := l.putInclusions(ctx, byKey)
	for errors.Is(err, quota.ErrConflict) {
		err = l.putInclusions(ctx, byKey)
	}
	if err != nil {
		return fmt.Errorf("the change is in the audit log but not yet stored; repeat it: %w", err)
	}
	return nil
}

// putInclusions skips the entries that an earlier attempt has written, so that retries get smaller.
func (l *Ledger) putInclusions(ctx context.Context, byKey map[string]*bill.Inclusion) error {
	stored, err := l.store.Load(ctx, slices.Collect(maps.Keys(byKey)))
	if err != nil {
		return err
	}

	var changed []Entry
	for key, e := range stored {
		wanted := byKey[key]
		if e.Inclusion == nil || !e.Inclusion.At.Equal(wanted.At) || e.Inclusion.Amount != wanted.Amount {
			e.Inclusion = wanted
			e.Version++
			changed = append(changed, e)
		}
	}
	return l.store.Save(ctx, changed)
}

func (change inclusionChange) auditEntry(c bill.Correction) (policystore.AuditEntry, error) {
	type figures struct {
		Meter    string `json:"meter,omitempty"`
		Period   string `json:"period,omitempty"`
		Included *int64 `json:"included"`
		Overage  int64  `json:"overage"`
	}

	was := change.before.Summary(time.Now())
	before, err := json.Marshal(figures{Included: was.Included, Overage: was.Overage})
	if err != nil {
		return policystore.AuditEntry{}, err
	}

	is := change.after.Summary(time.Now())
	after, err := json.Marshal(figures{is.Meter, is.Period, is.Included, is.Overage})
	return policystore.AuditEntry{
		Actor: c.Author, Kind: policystore.AuditGrant, Action: "include", Subject: is.Policy,
		Key: auditKey(is.Customer), Before: before, After: after, Message: c.Message,
	}, err
}
