package usage

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

const (
	// maxGranted keeps a record's sums exact in the floating-point numbers of Redis scripts.
	maxGranted int64 = 1e15
	// pushTimeout bounds a grant's wait for the regions.
	pushTimeout = 2 * time.Second
)

// Grant is a stored top-up.
type Grant struct {
	ID string
	// Key of the entry that received it.
	Key    string
	Amount int64
	// Previous is the sum of the entry's earlier grants.
	Previous        int64
	Author, Message string
}

// GrantRequest asks for a top-up of a customer's current period.
type GrantRequest struct {
	// ID makes the request idempotent for as long as the entry is retained.
	ID     string
	Policy string
	// Attributes holds exactly the policy's key attributes.
	Attributes      map[string]string
	Amount          int64
	Author, Message string
}

// GrantResult describes a stored top-up.
type GrantResult struct {
	Entry Entry
	// Duplicate reports that an earlier request with this id added the units.
	Duplicate bool
	// PendingRegions did not answer. They receive the grant with their next report.
	PendingRegions []string
}

// Grant stores a top-up and sends it to all regions. It returns quota.ErrConflict
// if the id was used for another meter, customer or amount.
func (l *Ledger) Grant(ctx context.Context, r GrantRequest) (GrantResult, error) {
	if err := r.validate(); err != nil {
		return GrantResult{}, err
	}
	blank, err := l.blankEntry(ctx, r.Policy, r.Attributes)
	if err != nil {
		return GrantResult{}, err
	}
	wanted := Grant{ID: r.ID, Key: blank.Account.Key, Amount: r.Amount, Author: r.Author, Message: r.Message}
	g, duplicate, err := l.addGrant(ctx, wanted, blank)
	for errors.Is(err, quota.ErrConflict) {
		g, duplicate, err = l.addGrant(ctx, wanted, blank)
	}
	if err != nil {
		return GrantResult{}, err
	}
	stored, err := l.store.Load(ctx, []string{g.Key})
	if err != nil {
		return GrantResult{}, err
	}
	// Keys alone do not decide: a retry can arrive in the next period.
	e := stored[g.Key]
	sameCustomer := g.Key == wanted.Key || e.Account.Meter == blank.Account.Meter && slices.Equal(e.Account.Customer, blank.Account.Customer)
	if !sameCustomer || g.Amount != r.Amount {
		return GrantResult{}, fmt.Errorf("%w: id: %q already granted %d of meter %s to %q; use a new id for a new grant",
			quota.ErrConflict, g.ID, g.Amount, e.Account.Meter, e.Account.Customer)
	}
	if err := l.audit(ctx, r.Policy, g, e.Account); err != nil {
		return GrantResult{}, fmt.Errorf("the grant is stored but not yet in the audit log; repeat it with the same id: %w", err)
	}
	e, pending := l.push(ctx, e)
	return GrantResult{Entry: e, Duplicate: duplicate, PendingRegions: pending}, nil
}

func (r GrantRequest) validate() error {
	switch {
	case r.ID == "":
		return fmt.Errorf("%w: id: is required so that a retry cannot grant twice; use an order number, for example", quota.ErrInvalid)
	case !plainText(r.ID):
		return fmt.Errorf("%w: id: must be one line of at most %d bytes", quota.ErrInvalid, maxText)
	case !plainText(r.Message):
		return fmt.Errorf("%w: message: must be one line of at most %d bytes", quota.ErrInvalid, maxText)
	case r.Amount < 1 || r.Amount > maxGranted:
		return fmt.Errorf("%w: amount: must be between 1 and %d", quota.ErrInvalid, maxGranted)
	}
	return nil
}

// blankEntry returns an entry without usage for the customer's current period.
func (l *Ledger) blankEntry(ctx context.Context, policy string, attributes map[string]string) (Entry, error) {
	index, err := l.index.current(ctx, l.policies)
	if err != nil {
		return Entry{}, err
	}
	if index.Set().Policy(policy) == nil {
		return Entry{}, fmt.Errorf("%w: policy: %q does not exist; give the id of the customer's quota policy", quota.ErrNotFound, policy)
	}
	limit, ok := index.Limit(policy, attributes)
	if !ok || limit.Policy.Algorithm != quota.Quota {
		return Entry{}, fmt.Errorf("%w: policy: %s is not a quota; use an override to raise a rate limit", quota.ErrInvalid, policy)
	}
	if err := checkKey(limit.Policy, attributes); err != nil {
		return Entry{}, err
	}
	return Entry{Account: limit.Account(attributes, time.Now()), Unit: limit.Policy.Unit}, nil
}

// addGrant stores g unless its id is taken, and returns the grant that has the id.
func (l *Ledger) addGrant(ctx context.Context, g Grant, blank Entry) (stored Grant, duplicate bool, err error) {
	if earlier, err := l.store.Grant(ctx, g.ID); !errors.Is(err, quota.ErrNotFound) {
		return earlier, true, err
	}
	entries, err := l.store.Load(ctx, []string{g.Key})
	if err != nil {
		return Grant{}, false, err
	}
	e, exists := entries[g.Key]
	switch {
	case !exists:
		e = blank
	case e.Account.Policy == blank.Account.Policy: // only a check moves a customer to another plan
		e.Account = blank.Account
	}
	if room := maxGranted - e.Record.Granted; g.Amount > room {
		return Grant{}, false, fmt.Errorf("%w: amount: the grants of a period cannot exceed %d; grant at most %d", quota.ErrInvalid, maxGranted, room)
	}
	g.Previous = e.Record.Granted
	e.Record.Granted += g.Amount
	e.Denied = false
	e.Version++
	return g, false, l.store.SaveGrant(ctx, g, e)
}

// audit records a grant in the audit log, which ignores repeats.
func (l *Ledger) audit(ctx context.Context, policy string, g Grant, a quota.Account) error {
	details, err := json.Marshal(struct {
		ID      string `json:"id"`
		Meter   string `json:"meter"`
		Period  string `json:"period"`
		Amount  int64  `json:"amount"`
		Granted int64  `json:"granted"`
	}{g.ID, a.Meter, a.Period, g.Amount, g.Previous + g.Amount})
	if err != nil {
		return err
	}
	entry := policystore.AuditEntry{
		ID: "grant " + g.Key + " " + g.ID, Actor: g.Author, Kind: policystore.AuditGrant, Action: "grant",
		Subject: policy, Before: fmt.Appendf(nil, `{"granted":%d}`, g.Previous), After: details, Message: g.Message,
	}
	for _, value := range a.Customer {
		entry.Key = append(entry.Key, strings.ReplaceAll(value, "\x00", "\uFFFD")) // the log cannot store NUL
	}
	return l.policies.Record(ctx, []policystore.AuditEntry{entry})
}

// push sends an entry to the regions. It returns the entry with their current usage, and those that did not answer.
func (l *Ledger) push(ctx context.Context, e Entry) (current Entry, pending []string) {
	if expired(e.Account) {
		return e, nil
	}
	regions := slices.Clone(l.regions.Regions())
	for writer := range e.Record.Writers { // gossip no longer lists a region that is cut off
		regions = append(regions, quota.WriterRegion(writer))
	}
	slices.Sort(regions)
	regions = slices.Compact(regions)

	ctx, cancel := context.WithTimeout(ctx, pushTimeout)
	defer cancel()
	records, errs := make([]quota.Record, len(regions)), make([]error, len(regions))
	var calls sync.WaitGroup
	for i, region := range regions {
		calls.Go(func() {
			records[i], errs[i] = l.regions.SyncQuota(ctx, region, quota.Usage{Account: e.Account, Record: e.Record})
		})
	}
	calls.Wait()
	for i, region := range regions {
		if errs[i] != nil {
			slog.Warn("region did not confirm a grant", "region", region, "error", errs[i])
			pending = append(pending, region)
			continue
		}
		e = e.merge(quota.Usage{Account: e.Account, Record: records[i]})
	}
	return e, pending
}
