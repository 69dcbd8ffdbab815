package regional

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// correctOnce applies a correction unless its id was seen before. checkedIn is the region in its receipt, or empty.
func (cs *adjustments) correctOnce(ctx context.Context, c *charge, a *Adjustment, checkedIn string, apply correction) (_ []Correction, err error) {
	result := Correction{Policy: c.Policy}
	if a.ID == "" {
		result.Extra, err = apply(ctx)
		return []Correction{result}, err
	}
	marker := a.marker(c)
	regions, later := cs.markerRegions(c, checkedIn)
	result.Repeated, err = cs.placeMarker(ctx, marker, regions, cluster.PeerTimeout(c.Policy))
	if err == nil && !result.Repeated {
		result.Extra, err = apply(ctx)
	}
	if errors.Is(err, quota.ErrNotApplied) {
		background.Parallel(regions, func(_ int, region string) { cs.removeMarker(ctx, region, marker) })
	} else if len(later) > 0 && !result.Repeated {
		placed, extra := c.Placed, result.Extra
		cs.work.Go(func() { cs.copyMarker(ctx, marker, later, &placed, extra) })
	}
	return []Correction{result}, err
}

// markerRegions returns the regions that get a marker before its correction, and those that get it later.
// The region of the check comes first, so that it decides between concurrent repeats.
func (cs *adjustments) markerRegions(c *charge, checkedIn string) (before, later []string) {
	regions := cs.peers.get().Regions()
	switch {
	case c.Policy.Scope == quota.Regional:
		return []string{cs.self.Region}, nil
	case !slices.Contains(regions, checkedIn):
		return regions, nil
	case checkedIn == cs.self.Region && c.Region == cs.self.Region && isBucket(c.Policy):
		return []string{cs.self.Region}, cluster.Without(regions, cs.self.Region)
	}
	return append([]string{checkedIn}, cluster.Without(regions, checkedIn)...), nil
}

// copyMarker stores the marker of an applied correction in the other regions. If one has had it for a while,
// this region had lost it or was out of reach at the first call, and the repeat is taken back.
func (cs *adjustments) copyMarker(ctx context.Context, marker quota.Entry, regions []string, bucket *cluster.Placed, applied float64) {
	timeout := cluster.PeerTimeout(bucket.Policy)
	placing, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	known := make([]bool, len(regions))
	background.Parallel(regions, func(i int, region string) {
		results, err := cs.stores.takeIn(placing, region, marker)
		known[i] = err == nil && isOldMarker(&results[0], timeout)
	})
	if applied != 0 && slices.Contains(known, true) {
		_, _ = cs.tokens.Correct(ctx, bucket, -applied) // what a failure leaves wrong refills
	}
}

// isOldMarker reports whether a region had a marker before any call that may still be in flight.
func isOldMarker(r *quota.Result, timeout time.Duration) bool {
	return !r.OK && quota.CorrectionMemory-r.Wait > timeout
}

// removeMarker frees the id of an adjustment that was not applied. The store that failed the
// adjustment may fail this too, so it is tried again for a while.
func (cs *adjustments) removeMarker(ctx context.Context, region string, marker quota.Entry) {
	if !cs.stores.tryRemove(ctx, region, marker) {
		cs.retryFor(time.Minute, func() bool { return cs.stores.tryRemove(ctx, region, marker) })
	}
}

// retryFor repeats a call in the background until it is done, unless the node has too much of such work.
func (cs *adjustments) retryFor(d time.Duration, call func() (done bool)) {
	cs.work.TryGo(func() {
		for began := time.Now(); cs.work.Sleep(cluster.FailureWait/2) && time.Since(began) < d; {
			if call() {
				return
			}
		}
	})
}

func (a *Adjustment) marker(c *charge) quota.Entry {
	return quota.Entry{Key: a.markerKey(c.Key), Capacity: 1, Window: quota.CorrectionMemory, Cost: 1, Member: rand.Text()}
}

// placeMarker stores the marker of an adjustment in every region, so that it outlasts the loss
// of one, and reports whether it was there. Concurrent repeats may reach the regions in different
// orders, so for a young marker only the first region that answers counts.
func (cs *adjustments) placeMarker(ctx context.Context, marker quota.Entry, regions []string, timeout time.Duration) (seen bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	results, errs := make([][]quota.Result, len(regions)), make([]error, len(regions))
	background.Parallel(regions, func(i int, region string) { results[i], errs[i] = cs.stores.takeIn(ctx, region, marker) })
	first := slices.Index(errs, nil)
	if first < 0 {
		return false, cluster.NotApplied(cmp.Or(errs...))
	}
	for i, r := range results {
		if errs[i] == nil && (i == first && !r[0].OK || isOldMarker(&r[0], timeout)) {
			return true, nil
		}
	}
	return false, nil
}
