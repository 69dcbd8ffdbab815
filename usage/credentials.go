package usage

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/control/paging"
	"github.com/weirhq/weir/internal/model/subject"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// Earlier releases stored credentials in the names of rows. Those rows stay as they are, since secret: [] can
// declare the value a billing id. Each read that shows a row, or selects one by name, goes through this file.

// nameCache saves the reads of the history, and the walks through a meter. It holds for one revision, and for
// indexLifetime, in which a look-up can miss a row that an older process has added.
type nameCache struct {
	revision int64
	built    time.Time
	current  map[string]subject.Credentials // by meter
	// past adds the meters whose quotas were deleted.
	past    cached[map[string]subject.Credentials]
	inClear map[string]*cached[clearNames] // by meter
}

// clearNames leads from a shown name to the names that rows store in its place.
type clearNames map[string][][]string

// cached holds the first result that was read without an error.
type cached[T any] struct {
	mu    sync.Mutex
	value *T
}

// get finishes a read even after ctx has ended, since callers with a short deadline would otherwise never succeed.
func (c *cached[T]) get(ctx context.Context, read func(context.Context) (T, error)) (T, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.value != nil {
		return *c.value, nil
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	value, err := read(ctx)
	if err == nil {
		c.value = &value
	}
	return value, err
}

func (l *Ledger) nameCache(ctx context.Context) (*nameCache, error) {
	set, err := l.policies.Newest(ctx)
	if err != nil {
		return nil, err
	}
	if c := l.index.names.Load(); c != nil && c.revision == set.Revision && time.Since(c.built) < indexLifetime {
		return c, nil
	}

	c := &nameCache{revision: set.Revision, built: time.Now(), current: map[string]subject.Credentials{}, inClear: map[string]*cached[clearNames]{}}
	addCredentials(c.current, set.Policies)
	for meter := range c.current {
		c.inClear[meter] = &cached[clearNames]{}
	}
	l.index.names.Store(c)
	return c, nil
}

// addCredentials adds those of the meters that are not known yet.
func addCredentials(known map[string]subject.Credentials, policies []quota.Policy) {
	for meter, p := range meters(quota.Set{Policies: policies}) {
		if _, found := known[meter]; !found {
			known[meter] = subject.CredentialsOf(p)
		}
	}
}

// credentialsOf returns those of a meter's last quota.
func (c *nameCache) credentialsOf(ctx context.Context, store *policystore.Store, meter string) (subject.Credentials, error) {
	if credentials, found := c.current[meter]; found {
		return credentials, nil
	}

	past, err := c.past.get(ctx, func(ctx context.Context) (map[string]subject.Credentials, error) {
		known := map[string]subject.Credentials{}
		return known, store.PastQuotas(ctx, func(_ policystore.Revision, quotas []quota.Policy) { addCredentials(known, quotas) })
	})
	return past[meter], err
}

// hide replaces the credentials in the names of accounts.
func (l *Ledger) hide(ctx context.Context, accounts ...*quota.Account) error {
	if len(accounts) == 0 {
		return nil
	}
	c, err := l.nameCache(ctx)
	if err != nil {
		return err
	}

	for _, a := range accounts {
		credentials, err := c.credentialsOf(ctx, l.policies, a.Meter)
		if err != nil {
			return err
		}
		a.Customer = credentials.Hide(a.Customer)
	}
	return nil
}

// shownName returns a stored name without its credentials.
func (l *Ledger) shownName(ctx context.Context, meter string, stored []string) ([]string, error) {
	a := quota.Account{Meter: meter, Customer: stored}
	if err := l.hide(ctx, &a); err != nil {
		return nil, err
	}
	return a.Customer, nil
}

// loadShown is Store.Load without credentials. Its entries must not be saved.
func (l *Ledger) loadShown(ctx context.Context, keys []string) (map[string]Entry, error) {
	entries, err := l.store.Load(ctx, keys)
	if err != nil {
		return nil, err
	}

	accounts := make([]*quota.Account, 0, len(entries))
	for _, e := range entries {
		accounts = append(accounts, &e.Account)
	}
	if err := l.hide(ctx, accounts...); err != nil {
		return nil, err
	}

	for _, a := range accounts {
		e := entries[a.Key]
		e.Account = *a
		entries[a.Key] = e
	}
	return entries, nil
}

// find is Store.Find without credentials. The query may name a customer by a credential or its digest.
func (l *Ledger) find(ctx context.Context, q Query) (entries []Entry, _ error) {
	names, err := l.storedNames(ctx, q.Meter, q.Customer)
	if err != nil {
		return nil, err
	}

	for _, name := range names {
		q.Customer = name
		found, err := l.store.Find(ctx, q)
		if err != nil {
			return nil, err
		}
		entries = append(entries, found...)
	}
	if len(names) > 1 {
		slices.SortFunc(entries, func(a, b Entry) int { return q.Order.compare(cursorOf(a), cursorOf(b)) })
		entries = entries[:min(q.Limit, len(entries))]
	}

	if err := l.HideCredentials(ctx, entries); err != nil {
		return nil, err
	}
	return entries, nil
}

// HideCredentials prepares entries that were read from the Store for display. It is for Weir's own use.
func (l *Ledger) HideCredentials(ctx context.Context, entries []Entry) error {
	accounts := make([]*quota.Account, len(entries))
	for i := range entries {
		accounts[i] = &entries[i].Account
	}
	return l.hide(ctx, accounts...)
}

// storedNames returns the names under which a meter may have rows of a customer.
func (l *Ledger) storedNames(ctx context.Context, meter string, customer []string) ([][]string, error) {
	if meter == "" || len(customer) == 0 {
		return [][]string{customer}, nil
	}
	c, err := l.nameCache(ctx)
	if err != nil {
		return nil, err
	}
	credentials, err := c.credentialsOf(ctx, l.policies, meter)
	if err != nil || credentials == nil {
		return [][]string{customer}, err
	}

	kept := cmp.Or(c.inClear[meter], &cached[clearNames]{})
	inClear, err := kept.get(ctx, func(ctx context.Context) (clearNames, error) { return l.namesInClear(ctx, meter, credentials) })
	shown := credentials.Hide(customer)
	return append([][]string{shown}, inClear[joinName(shown)]...), err
}

// namesInClear returns the names of a meter's rows that hold credentials.
func (l *Ledger) namesInClear(ctx context.Context, meter string, credentials subject.Credentials) (clearNames, error) {
	found := clearNames{}
	for q := (Query{Filter: Filter{Meter: meter}, Limit: paging.Max, NamesOnly: true}); ; {
		page, err := l.store.Find(ctx, q)
		if err != nil {
			return nil, err
		}

		for _, e := range page {
			stored := e.Account.Customer
			shown := joinName(credentials.Hide(stored))
			listed := slices.ContainsFunc(found[shown], func(name []string) bool { return slices.Equal(name, stored) })
			if shown != joinName(stored) && !listed {
				found[shown] = append(found[shown], stored)
			}
		}

		if len(page) < q.Limit {
			return found, nil
		}
		q.After = cursorOf(page[len(page)-1])
	}
}

func joinName(name []string) string { return strings.Join(name, "\x00") }
