package policystore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirhq/weir/quota"
)

// Region is an entry of the region list.
type Region struct {
	Name  string
	State quota.RegionState
	// Changed is when it entered the state.
	Changed time.Time
	// RollCalls counts the calls of Store.RollCall.
	RollCalls int64
}

// RegionBackend is the part of a Backend that keeps the region list.
type RegionBackend interface {
	// Regions lists all by name.
	Regions(ctx context.Context) ([]Region, error)
	// PutRegion adds a region or replaces it.
	PutRegion(ctx context.Context, r Region) error
}

// RegionChange moves a region to another state.
type RegionChange struct {
	Name            string
	State           quota.RegionState
	Author, Message string
}

// regionActions names the change to each state in the audit log.
var regionActions = map[quota.RegionState]string{quota.RegionActive: "resume", quota.RegionDraining: "drain", quota.RegionRemoved: "remove"}

// regionState is a region as the audit log shows it.
type regionState struct {
	State quota.RegionState `json:"state"`
}

// Regions lists all regions by name, removed ones included.
func (s *Store) Regions(ctx context.Context) ([]Region, error) {
	return s.rows.Regions(ctx)
}

// Region returns one region, or quota.ErrNotFound.
func (s *Store) Region(ctx context.Context, name string) (Region, error) {
	regions, err := s.Regions(ctx)
	if err != nil {
		return Region{}, err
	}
	return findRegion(regions, name)
}

func findRegion(regions []Region, name string) (Region, error) {
	if name == "" {
		return Region{}, fmt.Errorf("%w: name: is missing; see weir region list", quota.ErrInvalid)
	}
	i := slices.IndexFunc(regions, func(r Region) bool { return r.Name == name })
	if i < 0 {
		return Region{}, fmt.Errorf("%w: there is no region %.200q; see weir region list", quota.ErrNotFound, name)
	}
	return regions[i], nil
}

// RegionStates returns the list in the form that nodes keep.
func RegionStates(regions []Region) quota.RegionList {
	list := quota.RegionList{}
	for _, r := range regions {
		list[r.Name] = r.State
	}
	return list
}

// RegisterRegion makes the region of a reporting node active if it is new or was removed.
func (s *Store) RegisterRegion(ctx context.Context, name, node string) error {
	listed := func(regions []Region) bool { return slices.Contains(RegionStates(regions).Expected(), name) }
	// Nearly every report ends here, without the lock.
	if regions, err := s.Regions(ctx); err != nil || listed(regions) {
		return err
	}
	return s.changeRegions(ctx, func(rows RegionBackend, regions []Region) ([]AuditEntry, error) {
		if listed(regions) {
			return nil, nil
		}
		e := AuditEntry{Kind: AuditRegion, Subject: name, Message: "first report of node " + node}
		e, err := describe(e, nil, &regionState{quota.RegionActive})
		if err != nil {
			return nil, err
		}
		return []AuditEntry{e}, rows.PutRegion(ctx, Region{Name: name, State: quota.RegionActive, Changed: now()})
	})
}

// ChangeRegion sets the state of a listed region; repeating a change does nothing. The last active region
// cannot drain, and only RegisterRegion brings a removed one back. The caller checks what runs in the region.
func (s *Store) ChangeRegion(ctx context.Context, c RegionChange) error {
	action, known := regionActions[c.State]
	if !known {
		return fmt.Errorf("%w: state: cannot be %q; use active, draining or removed", quota.ErrInvalid, c.State)
	}
	return s.changeRegions(ctx, func(rows RegionBackend, regions []Region) ([]AuditEntry, error) {
		r, err := findRegion(regions, c.Name)
		otherActive := slices.ContainsFunc(regions, func(o Region) bool { return o.Name != c.Name && !o.State.Retired() })
		switch {
		case err != nil || r.State == c.State:
			return nil, err
		case r.State == quota.RegionRemoved:
			return nil, fmt.Errorf("%w: region %s was removed; start a node in it to add it again", quota.ErrInvalid, c.Name)
		case c.State == quota.RegionDraining && !otherActive:
			return nil, fmt.Errorf("%w: %s is the last active region; add or resume another one first", quota.ErrInvalid, c.Name)
		}
		e := AuditEntry{Actor: c.Author, Kind: AuditRegion, Subject: c.Name, Message: c.Message}
		if e, err = describe(e, &regionState{r.State}, &regionState{c.State}); err != nil {
			return nil, err
		}
		e.Action, r.State, r.Changed = action, c.State, now()
		return []AuditEntry{e}, rows.PutRegion(ctx, r)
	})
}

// RollCall asks a region's nodes to report now, whichever coordinator they follow.
func (s *Store) RollCall(ctx context.Context, name string) error {
	return s.changeRegions(ctx, func(rows RegionBackend, regions []Region) ([]AuditEntry, error) {
		r, err := findRegion(regions, name)
		if err != nil {
			return nil, err
		}
		r.RollCalls++
		return nil, rows.PutRegion(ctx, r)
	})
}

// changeRegions runs an audited change on the current list.
func (s *Store) changeRegions(ctx context.Context, change func(RegionBackend, []Region) ([]AuditEntry, error)) error {
	err := s.audited(ctx, func(rows Backend) ([]AuditEntry, error) {
		regions, err := rows.Regions(ctx)
		if err != nil {
			return nil, err
		}
		return change(rows, regions)
	})
	if err == nil {
		s.Wake()
	}
	return err
}
