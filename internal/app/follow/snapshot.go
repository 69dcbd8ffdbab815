package follow

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// saveEvery is how often the snapshot is written while its content changes.
const saveEvery = 2 * time.Second

// Snapshot is the file that a node starts from when no coordinator answers.
type Snapshot struct {
	Set quota.Set `json:"set"`
	// Extended holds the policies that the first release cannot run. It does not read
	// this field, so a node that is rolled back still starts.
	Extended  []quota.Policy     `json:"extendedPolicies,omitempty"`
	Overrides []quota.Override   `json:"overrides"`
	Regions   []string           `json:"regions"`
	Shares    map[string]float64 `json:"shares"`
	// Layered repeats the overrides that carry a standing one. Overrides has them without it, since older versions would skip them.
	Layered   []quota.Override `json:"layeredOverrides,omitempty"`
	Schedules []quota.Schedule `json:"schedules,omitempty"`
	// RegionList is the coordinators' list, while Regions holds those that gossip reached.
	RegionList quota.RegionList `json:"regionList,omitempty"`
	// Position lets a coordinator notice a restore that happened while everything was stopped.
	Position policystore.Position `json:"position,omitzero"`
	// Tokens holds hashes. It is nil when the node has not received any list.
	Tokens []policystore.Token `json:"tokens,omitzero"`
	// Audit holds the entries that no coordinator has stored yet.
	Audit []policystore.AuditEntry `json:"audit,omitempty"`
}

// ReadSnapshot returns an empty snapshot at the first start.
func ReadSnapshot(file string) (s Snapshot) {
	text, err := os.ReadFile(file) //nolint:gosec // the operator names it
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		slog.Warn("cannot read the snapshot; waiting for a coordinator", "file", file, "error", err)
		return Snapshot{}
	}
	return s
}

// write replaces the file atomically and durably, and creates its directory if needed.
// flush is File.Sync.
func (s *Snapshot) write(file string, flush func(*os.File) error) error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	next, err := os.OpenFile(file+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600) //nolint:gosec // the operator names it
	if err != nil {
		return err
	}
	// The content must reach the disk before the name, or a crash leaves an empty snapshot.
	_, err = next.Write(text)
	if err := errors.Join(err, flush(next), next.Close()); err != nil {
		return err
	}
	if err := os.Rename(next.Name(), file); err != nil || runtime.GOOS == "windows" { // which cannot sync a directory
		return err
	}
	directory, err := os.Open(filepath.Dir(file))
	if err != nil {
		return err
	}
	return errors.Join(flush(directory), directory.Close())
}

// restore starts from what the node knew before it stopped.
func (f *Follower) restore(s Snapshot) {
	f.regions = s.Regions
	f.position.Store(&weirv1.HistoryPosition{Id: s.Position.ID, Time: timestamppb.New(s.Position.Time)})
	f.Limiter.SetRegions(s.RegionList)
	if s.Set.Revision > 0 {
		s.Set.Policies = append(s.Set.Policies, s.Extended...)
		slices.SortFunc(s.Set.Policies, func(a, b quota.Policy) int { return strings.Compare(a.ID, b.ID) })
		index := quota.NewIndex(s.Set, slices.Concat(s.Overrides, s.Layered))
		index.Reschedule(s.Schedules)
		f.Limiter.SetPolicies(index)
		f.Limiter.SetShares(s.Shares)
	}
	if s.Tokens != nil && f.Tokens.Follows {
		f.Tokens.SetIssued(s.Tokens)
	}
	for _, e := range s.Audit {
		f.audit.add(e)
	}
}

// save writes the snapshot if it is out of date. Calls must not overlap.
func (f *Follower) save(ctx context.Context) {
	index, view := f.Limiter.Index(), f.View()
	if f.Snapshot == "" || index == nil {
		return
	}
	moved := len(view.Members) > 1 && !slices.Equal(view.Regions, f.regions) // an isolated node keeps the regions it knew
	if !f.changed.Swap(false) && !moved {
		return
	}
	if moved {
		f.regions = view.Regions
	}
	s := Snapshot{
		Set: quota.Set{Revision: index.Set().Revision}, Overrides: index.Overrides(), Schedules: index.Schedules(), Regions: f.regions,
		Shares: f.Limiter.Shares(), Tokens: f.Tokens.ListIssued(), Audit: f.audit.pending(), RegionList: f.Regions(),
	}
	if p := f.position.Load(); p.GetId() != "" {
		s.Position = policystore.Position{ID: p.GetId(), Time: p.GetTime().AsTime()}
	}
	for i, o := range s.Overrides {
		if o.Standing != nil {
			s.Layered, s.Overrides[i].Standing = append(s.Layered, o), nil
		}
	}
	s.Set.Policies, s.Extended = wire.SplitPolicies(index.Set().Policies, "")
	if err := s.write(f.Snapshot, (*os.File).Sync); err != nil {
		f.changed.Store(true)
		f.log.Warn(ctx, "cannot write the snapshot; retrying", "file", f.Snapshot, "error", err)
	}
}
