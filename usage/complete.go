package usage

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirhq/weir/internal/model/optional"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
)

// completeStore is a Store with all of its further interfaces. Stand-ins replace those that it lacks.
type completeStore struct {
	Store
	CheckpointStore
	TopUpStore
	Sweeper
	backlogs report.BacklogStore
	// keepsTopUps is false for the stand-in.
	keepsTopUps bool
}

func complete(s Store) completeStore {
	c := completeStore{Store: s, CheckpointStore: noCheckpoints{}, TopUpStore: noTopUps{}, Sweeper: noSweeper{}}
	if checkpoints, ok := s.(CheckpointStore); ok {
		c.CheckpointStore = checkpoints
	}
	if topUps, ok := s.(TopUpStore); ok {
		c.TopUpStore, c.keepsTopUps = topUps, true
	}
	if sweeper, ok := s.(Sweeper); ok {
		c.Sweeper = sweeper
	}
	c.backlogs = &report.MemoryBacklogs{} // enough for a store that one process uses
	if own, ok := s.(optional.BacklogKeeper); ok {
		c.backlogs = own.Backlogs()
	}
	return c
}

// noCheckpoints is for a store that never goes back in time, and so needs no recovery.
type noCheckpoints struct{}

func (noCheckpoints) AddCheckpoint(context.Context, string) (time.Time, error) {
	return time.Time{}, nil
}

func (noCheckpoints) VerifyCheckpoints(context.Context, string, []time.Time) (bool, error) {
	return false, nil
}

func (noCheckpoints) LatestCheckpoints(context.Context) (map[string]time.Time, error) {
	return map[string]time.Time{}, nil
}

func (noCheckpoints) PruneCheckpoints(context.Context) error { return nil }

func (noCheckpoints) Recoveries(context.Context) ([]Recovery, error) { return nil, nil }

func (noCheckpoints) ClaimRecovery(context.Context, Claim, time.Duration) (time.Time, error) {
	return time.Time{}, nil
}

var errNoTopUps = fmt.Errorf("%w: a withdrawal needs a store that implements usage.TopUpStore", errors.ErrUnsupported)

type noTopUps struct{}

func (noTopUps) TopUp(context.Context, string) (TopUp, error)     { return TopUp{}, quota.ErrNotFound }
func (noTopUps) TopUps(context.Context, string) ([]TopUp, error)  { return nil, nil }
func (noTopUps) SaveTopUps(context.Context, []TopUp, Entry) error { return errNoTopUps }

type noSweeper struct{}

func (noSweeper) Sweep(context.Context, time.Time) error { return nil }

// noRegions is for a ledger that reaches no region.
type noRegions struct{}

func (noRegions) Regions() []string { return nil }

func (noRegions) SyncQuota(context.Context, string, quota.Usage) (quota.Record, error) {
	return quota.Record{}, quota.ErrUnavailable
}
