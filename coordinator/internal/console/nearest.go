package console

import (
	"context"
	"sync"
	"time"

	"github.com/weirhq/weir/coordinator/internal/handlers"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/background"
)

const (
	// nearestInterval is the least time between two rankings. Each reads the current usage of all customers.
	nearestInterval = 10 * time.Second
	// nearestWait is how long a page waits for a new ranking before it shows the previous one.
	nearestWait = 100 * time.Millisecond
)

// nearest lists the customers nearest their quota, or says why they are missing.
type nearest struct {
	entries []*weirv1.UsageEntry
	missing string
}

// nearestView is a ranking as a page shows it.
type nearestView struct {
	Rows    []quotaRow
	Loading bool
	Missing string
}

type quotaRow struct {
	*weirv1.UsageEntry
	Who *customerLink
}

// nearestReader ranks customers by the part of their quota that they have used.
type nearestReader struct {
	database *database
	linker   *linker
	usageAPI handlers.Usage

	caches sync.Map // *nearestCache by meter
}

// read ranks the customers of one meter, or of all if it is empty.
func (n *nearestReader) read(ctx context.Context, policies *catalogue, meter string) (*nearestView, error) {
	stored, _ := n.caches.LoadOrStore(meter, &nearestCache{database: n.database, usageAPI: n.usageAPI, meter: meter})
	cache, _ := stored.(*nearestCache)
	ranked := cache.get(ctx)
	if ranked == nil {
		return &nearestView{Loading: true}, nil
	}

	v := &nearestView{Missing: ranked.missing}
	var links []*customerLink
	for _, e := range ranked.entries {
		who, err := n.linker.linkAccount(ctx, policies, e.GetPolicy(), e.GetMeter(), e.GetCustomer())
		if err != nil {
			return nil, err
		}
		v.Rows = append(v.Rows, quotaRow{e, who})
		links = append(links, who)
	}
	n.linker.addNames(ctx, links)
	return v, nil
}

// nearestCache lets all open pages share one ranking.
type nearestCache struct {
	database *database
	usageAPI handlers.Usage
	meter    string

	mu      sync.Mutex
	started time.Time
	last    *nearest
}

// get returns nil while the first ranking is being read.
func (n *nearestCache) get(ctx context.Context) *nearest {
	if n.claim() {
		done := make(chan struct{})
		go func() {
			defer close(done)
			defer background.Recover()
			n.rank(context.WithoutCancel(ctx))
		}()
		select {
		case <-done:
		case <-time.After(nearestWait):
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.last
}

// claim reports whether the caller must start a new ranking.
func (n *nearestCache) claim() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	age := time.Since(n.started)
	if age < nearestInterval {
		return false
	}
	if n.started = time.Now(); age > hotWindow {
		n.last = nil
	}
	return true
}

func (n *nearestCache) rank(ctx context.Context) {
	var a *weirv1.ListUsageResponse
	missing := n.database.try(ctx, func(ctx context.Context) (err error) {
		a, err = n.usageAPI.ListUsage(ctx, &weirv1.ListUsageRequest{Meter: n.meter, PageSize: hotRows})
		return err
	})
	n.mu.Lock()
	defer n.mu.Unlock()
	n.last = &nearest{a.GetEntries(), missing}
}
