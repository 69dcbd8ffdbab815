package console

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirhq/weir/coordinator/internal/customers"
	editing "github.com/weirhq/weir/coordinator/internal/policies"
	subjects "github.com/weirhq/weir/internal/model/subject"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

const (
	databaseWait   = 5 * time.Second
	maxSuggestions = 20
)

var errDatabase = fmt.Errorf("%w: PostgreSQL does not answer", quota.ErrUnavailable)

// database keeps the last policies that were read, and whether the last read failed,
// so that pages neither wait for a lost database nor depend on it.
type database struct {
	store *policystore.Store

	mu       sync.Mutex
	err      error
	revision policystore.Revision
	derive   func() *catalogue // nil before the first read
	regions  quota.RegionList
}

// catalogue is a set of policies and what pages derive from it. It never changes.
type catalogue struct {
	quota.Set
	wire.Vocabulary
	// index finds the policies that match, also unlimited ones. Only their ids are meant to be read.
	index   *quota.Index
	secrets *customers.Secrets
	keys    *editing.KeyNamer
	// suggestions holds, by attribute, values that conditions name.
	suggestions map[string][]string
}

func newCatalogue(store *policystore.Store, set quota.Set) *catalogue {
	c := &catalogue{
		Set: set, Vocabulary: wire.NewVocabulary(set.Policies), index: subjects.IndexAll(set),
		secrets: customers.SecretsOf(set), keys: editing.NewKeyNamer(store, set), suggestions: map[string][]string{},
	}
	for i := range set.Policies {
		for name, patterns := range set.Policies[i].Conditions() {
			for _, p := range patterns {
				if known := c.suggestions[name]; p != "" && len(known) < maxSuggestions && !strings.ContainsAny(p, "*{") && !slices.Contains(known, p) {
					c.suggestions[name] = append(known, p)
				}
			}
		}
	}
	return c
}

func (d *database) refresh(ctx context.Context) {
	read, cancel := context.WithTimeout(ctx, databaseWait)
	defer cancel()
	revision, policies, err := d.store.Get(read, 0)
	if ctx.Err() != nil {
		return // the caller left, which says nothing about the database
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.err = err; err == nil && (d.derive == nil || revision.Number != d.revision.Number || !revision.Time.Equal(d.revision.Time)) {
		d.revision = revision
		d.derive = sync.OnceValue(func() *catalogue {
			return newCatalogue(d.store, quota.Set{Revision: revision.Number, Policies: policies})
		})
	}
}

// refreshRegions keeps the last list if the read fails; refresh notices the outage.
func (d *database) refreshRegions(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, databaseWait)
	defer cancel()
	if regions, err := d.store.Regions(ctx); err == nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.regions = policystore.RegionStates(regions)
	}
}

func (d *database) regionList() quota.RegionList {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.regions
}

// outage is nil while the database answers.
func (d *database) outage() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.err != nil {
		return errDatabase
	}
	return nil
}

// newest returns the last revision that was read.
func (d *database) newest() policystore.Revision {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.revision
}

// catalogue returns the policies in force or, during an outage, the last known ones.
func (d *database) catalogue(ctx context.Context) *catalogue {
	if d.outage() == nil {
		d.refresh(ctx)
	}
	d.mu.Lock()
	derive := d.derive
	d.mu.Unlock()
	if derive == nil {
		return newCatalogue(d.store, quota.Set{})
	}
	return derive()
}

// try runs a query for part of a page, and returns why that part is missing, if it is.
func (d *database) try(ctx context.Context, query func(context.Context) error) (missing string) {
	ctx, cancel := context.WithTimeout(ctx, databaseWait)
	defer cancel()
	err := d.outage()
	if err == nil {
		err = query(ctx)
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, quota.ErrUnavailable) {
		err = errDatabase
	}
	_, missing = explain(err)
	return missing
}

func (c *catalogue) find(id string) (*quota.Policy, error) {
	if p := c.Policy(id); p != nil {
		return p, nil
	}
	return nil, fmt.Errorf("%w: there is no policy %.100q; the history shows whether it was deleted", quota.ErrNotFound, id)
}
