package records

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/quota"
)

// rememberRegion is how long quotas count a region after gossip has lost it. It may only be
// cut off, and still spend its fraction.
const rememberRegion = time.Hour

// regionList is the regions that hold copies of usage records.
type regionList struct {
	live   []string
	listed quota.RegionList
	// all is live, and the regions that were lost within rememberRegion, sorted.
	all  []string
	lost map[string]time.Time
	made time.Time
}

// Regions returns the regions that count for quotas: the live ones, and for an hour
// those that are missing although they were live or are listed, unless they are retired.
func (k *Keeper) Regions() []string {
	live, listed, last := k.self.Regions(), k.self.List(), k.regions.Load()
	if slices.Equal(live, last.live) && maps.Equal(listed, last.listed) && (len(last.lost) == 0 || time.Since(last.made) < time.Minute) {
		return last.all
	}
	next := &regionList{live: live, listed: listed, all: slices.Clone(live), lost: map[string]time.Time{}, made: time.Now()}
	for _, region := range slices.Concat(last.all, listed.Expected()) {
		if _, seen := next.lost[region]; seen || slices.Contains(live, region) || listed[region].Retired() {
			continue
		}
		if next.lost[region] = cmp.Or(last.lost[region], next.made); time.Since(next.lost[region]) < rememberRegion {
			next.all = append(next.all, region)
		}
	}
	slices.Sort(next.all)
	k.regions.CompareAndSwap(last, next)
	return next.all
}

// regionHealth is what syncs have shown about another region.
type regionHealth struct {
	answered        atomic.Pointer[time.Time]
	silent, probing atomic.Bool
	// roundTrip is the duration of the last sync that it answered.
	roundTrip atomic.Int64
}

func (k *Keeper) regionHealth(region string) *regionHealth {
	stored, _ := k.health.LoadOrStore(region, &regionHealth{})
	health, _ := stored.(*regionHealth)
	return health
}

func (k *Keeper) isSilent(region string) bool { return k.regionHealth(region).silent.Load() }

// isAwaited reports whether a region is silent and still counts.
func (k *Keeper) isAwaited(region string) bool {
	return k.isSilent(region) && !k.self.Retired(region) && slices.Contains(k.Regions(), region)
}

// Partitioned reports whether a region that counts is known not to answer.
func (k *Keeper) Partitioned() bool { return slices.ContainsFunc(k.Regions(), k.isAwaited) }

// syncTime estimates how long a decision waits for its sync.
func (k *Keeper) syncTime() (slowest time.Duration) {
	for _, region := range k.Regions() {
		if health := k.regionHealth(region); !health.silent.Load() {
			slowest = max(slowest, time.Duration(health.roundTrip.Load()))
		}
	}
	return gatherTime + slowest
}

// CanSync reports whether a sync is likely to end before the deadline of ctx.
func (k *Keeper) CanSync(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() == nil && (!ok || time.Until(deadline) > k.syncTime())
}
