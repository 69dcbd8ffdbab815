package records

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"
)

// rememberRegion is how long quotas count a region after gossip has lost it. It may only be
// cut off, and still spend its fraction.
const rememberRegion = time.Hour

// regionList is the regions that hold copies of usage records.
type regionList struct {
	live []string
	// all is live, and the regions in lost, sorted.
	all  []string
	lost map[string]time.Time
	made time.Time
}

// Regions returns the regions that count for quotas.
func (k *Keeper) Regions() []string {
	live, last := k.self.Regions(), k.regions.Load()
	if slices.Equal(live, last.live) && (len(last.lost) == 0 || time.Since(last.made) < time.Minute) {
		return last.all
	}
	next := &regionList{live: live, all: slices.Clone(live), lost: map[string]time.Time{}, made: time.Now()}
	for _, region := range last.all {
		since := cmp.Or(last.lost[region], next.made)
		if !slices.Contains(live, region) && time.Since(since) < rememberRegion {
			next.all, next.lost[region] = append(next.all, region), since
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
}

func (k *Keeper) regionHealth(region string) *regionHealth {
	stored, _ := k.health.LoadOrStore(region, &regionHealth{})
	health, _ := stored.(*regionHealth)
	return health
}

func (k *Keeper) isSilent(region string) bool { return k.regionHealth(region).silent.Load() }

// isAwaited reports whether a region is silent and still counts.
func (k *Keeper) isAwaited(region string) bool {
	return k.isSilent(region) && slices.Contains(k.Regions(), region)
}
