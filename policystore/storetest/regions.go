package storetest

import (
	"sync"
	"testing"

	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

func regions(t *testing.T, rows policystore.Backend) {
	s := policystore.New(rows)
	expect := func(want quota.RegionList) {
		t.Helper()
		list, err := s.Regions(t.Context())
		equal(t, err, nil)
		equal(t, policystore.RegionStates(list), want)
	}
	change := func(name string, state quota.RegionState) error {
		return s.ChangeRegion(t.Context(), policystore.RegionChange{Name: name, State: state, Author: "ann"})
	}
	var nodes sync.WaitGroup
	for _, region := range []string{"eu", "eu", "eu", "us"} {
		nodes.Go(func() {
			if err := s.RegisterRegion(t.Context(), region, "n"); err != nil {
				t.Error(err)
			}
		})
	}
	nodes.Wait()
	expect(quota.RegionList{"eu": quota.RegionActive, "us": quota.RegionActive})
	fails(t, change("ap", quota.RegionDraining), quota.ErrNotFound)
	fails(t, change("", quota.RegionDraining), quota.ErrInvalid)
	fails(t, change("eu", "paused"), quota.ErrInvalid)

	changed := s.Changed()
	equal(t, change("eu", quota.RegionDraining), nil)
	<-changed
	equal(t, change("eu", quota.RegionDraining), nil)
	fails(t, change("us", quota.RegionDraining), quota.ErrInvalid)
	equal(t, s.RegisterRegion(t.Context(), "eu", "n"), nil)
	equal(t, s.RollCall(t.Context(), "eu"), nil)
	expect(quota.RegionList{"eu": quota.RegionDraining, "us": quota.RegionActive})
	eu, err := s.Region(t.Context(), "eu")
	equal(t, err, nil)
	equal(t, eu.RollCalls, int64(1))

	equal(t, change("eu", quota.RegionActive), nil)
	equal(t, change("eu", quota.RegionRemoved), nil)
	fails(t, change("eu", quota.RegionActive), quota.ErrInvalid)
	expect(quota.RegionList{"eu": quota.RegionRemoved, "us": quota.RegionActive})
	equal(t, s.RegisterRegion(t.Context(), "eu", "n"), nil)
	expect(quota.RegionList{"eu": quota.RegionActive, "us": quota.RegionActive})

	entries, _, err := s.Audit(t.Context(), policystore.AuditQuery{Kinds: []string{policystore.AuditRegion}, Subject: "eu"})
	equal(t, err, nil)
	var log []string
	for _, e := range entries {
		log = append(log, e.Action+" "+e.Actor)
	}
	equal(t, log, []string{"create ", "remove ann", "resume ann", "drain ann", "create "})
}
