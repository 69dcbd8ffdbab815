// Package storetest holds every backend of a policystore to the same answers.
//
// The tests of policystore/memory and policystore/postgres run it.
package storetest

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weirhq/weir/internal/credentials"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// Run tests a kind of backend; newBackend returns an empty one.
func Run(t *testing.T, newBackend func(*testing.T) policystore.Backend) {
	for name, test := range map[string]func(*testing.T, policystore.Backend){
		"Revisions":       revisions,
		"FormerPolicies":  formerPolicies,
		"Conflict":        conflict,
		"ParallelApplies": parallelApplies,
		"DoubtfulNames":   doubtfulNames,
		"Overrides":       overrides,
		"BadOverrides":    badOverrides,
		"Expiry":          expiry,
		"Standing":        standingOverrides,
		"Schedules":       schedules,
		"Positions":       positions,
		"FindOverrides":   findOverrides,
		"Audit":           audit,
		"AuditSecrets":    auditSecrets,
		"AuditRaces":      auditRaces,
		"Regions":         regions,
		"Tokens":          tokens,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newBackend(t))
		})
	}
}

// policy returns a valid policy that counts by two attributes.
func policy(id string, capacity int64) quota.Policy {
	return quota.Policy{ID: id, Key: []string{"ip", "user"}, OnStoreFailure: quota.Local, Numbers: *numbers(capacity)}
}

func numbers(capacity int64) *quota.Numbers {
	return &quota.Numbers{Capacity: &capacity, RefillPerMinute: 1.5}
}

func apply(t *testing.T, s *policystore.Store, c policystore.Change) policystore.Applied {
	t.Helper()
	done, err := s.Apply(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	return done
}

func equal(t *testing.T, got, want any) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("-want +got:\n%s", diff)
	}
}

func fails(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got error %v, want %v", got, want)
	}
}

func formerPolicies(t *testing.T, rows policystore.Backend) {
	s := policystore.New(rows)
	byAddress := policy("a", 3)
	byAddress.Key = []string{"ip"}
	for _, p := range []quota.Policy{policy("a", 1), policy("a", 2), byAddress, policy("b", 1)} {
		apply(t, s, policystore.Change{Policies: []quota.Policy{p}})
	}
	apply(t, s, policystore.Change{Delete: []string{"a"}})

	for keyLength, want := range map[int]int64{1: 4, 2: 2, 3: 0} {
		set, err := s.LastSetWith(t.Context(), "a", keyLength)
		equal(t, err, nil)
		equal(t, set.Revision, want)
	}
}

func revisions(t *testing.T, rows policystore.Backend) {
	s := policystore.New(rows)
	a, b, c := policy("a", 1), policy("b", 2), policy("c", 3)
	set, err := s.Newest(t.Context())
	equal(t, err, nil)
	equal(t, set, quota.Set{})
	changed := s.Changed()
	apply(t, s, policystore.Change{Policies: []quota.Policy{b, a}, Author: "ann", Message: "it's % \\ _"})
	<-changed

	dry := apply(t, s, policystore.Change{Delete: []string{"a"}, DryRun: true})
	equal(t, dry.Changes, []string{"a: removed"})
	equal(t, dry.Revision.Number, int64(1))
	equal(t, apply(t, s, policystore.Change{Policies: []quota.Policy{a}}).Revision.Number, int64(1)) // nothing changes
	apply(t, s, policystore.Change{Policies: []quota.Policy{c}, Delete: []string{"a"}})
	apply(t, s, policystore.Change{Policies: []quota.Policy{a}, Replace: true})
	_, err = s.Apply(t.Context(), policystore.Change{Delete: []string{"b"}})
	fails(t, err, quota.ErrNotFound)
	back, err := s.Rollback(t.Context(), 1, policystore.Change{Author: "bob"})
	equal(t, err, nil)
	equal(t, back.Changes, []string{"b: added"})

	for number, want := range [][]quota.Policy{{a, b}, {a, b}, {b, c}, {a}, {a, b}} { // 0 is the newest
		r, got, err := s.Get(t.Context(), int64(number))
		equal(t, err, nil)
		equal(t, got, want)
		equal(t, r.Number == int64(number) || number == 0 && r.Number == 4, true)
	}
	_, _, err = s.Get(t.Context(), 5)
	fails(t, err, quota.ErrNotFound)
	_, err = s.Rollback(t.Context(), 0, policystore.Change{})
	fails(t, err, quota.ErrInvalid)

	list, err := s.History(t.Context(), 0, 1)
	equal(t, err, nil)
	equal(t, list, []policystore.Revision{back.Revision})
	list, err = s.History(t.Context(), 4, 0)
	equal(t, err, nil)
	equal(t, len(list), 3)
	equal(t, list[2].Message, "it's % \\ _")
}

// Two people read the same revision and both change it.
func conflict(t *testing.T, rows policystore.Backend) {
	ann, bob := policystore.New(rows), policystore.New(rows)
	apply(t, ann, policystore.Change{Policies: []quota.Policy{policy("a", 1)}})
	read := int64(1)
	apply(t, ann, policystore.Change{Policies: []quota.Policy{policy("a", 2)}, Expected: &read, Author: "ann"})
	_, err := bob.Apply(t.Context(), policystore.Change{Policies: []quota.Policy{policy("a", 3)}, Expected: &read, Author: "bob"})
	fails(t, err, quota.ErrConflict)
	if !strings.Contains(err.Error(), "by ann") || !strings.Contains(err.Error(), "a: capacity 1 -> 2") {
		t.Errorf("the error does not say who changed what: %v", err)
	}
}

func parallelApplies(t *testing.T, rows policystore.Backend) {
	const writers = 50
	stores := []*policystore.Store{policystore.New(rows), policystore.New(rows)}
	var all sync.WaitGroup
	for i := range writers {
		all.Go(func() {
			_, err := stores[i%2].Apply(t.Context(), policystore.Change{Policies: []quota.Policy{policy(fmt.Sprint("p", i), 1)}})
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	set, err := stores[0].Newest(t.Context())
	equal(t, err, nil)
	equal(t, set.Revision, int64(writers))
	equal(t, len(set.Policies), writers)
}

func overrides(t *testing.T, rows policystore.Backend) {
	s := policystore.New(rows)
	apply(t, s, policystore.Change{Policies: []quota.Policy{policy("a", 1), policy("a_", 1)}})
	var want []quota.Override
	for _, value := range []string{"", `"`, "%", "';--", "NULL", `\`, "_", "{x,y}", "ä"} { // in the order of their bytes
		o := quota.Override{Policy: "a", Key: []string{value, "u"}, Numbers: numbers(7), Author: "ann", Message: value}
		equal(t, s.SetOverride(t.Context(), o), nil)
		want = append(want, o)
	}
	other := want[0]
	other.Policy, other.Expires = "a_", time.Now().Add(time.Hour).Truncate(time.Second)
	equal(t, s.SetOverride(t.Context(), other), nil)

	list, err := s.ListOverrides(t.Context(), "a", quota.Override{}, 3)
	equal(t, err, nil)
	equal(t, list, want[:3])
	list, err = s.ListOverrides(t.Context(), "", list[2], 0)
	equal(t, err, nil)
	equal(t, list, append(slices.Clone(want[3:]), other))

	all, position, err := s.ChangedOverrides(t.Context(), 0)
	equal(t, err, nil)
	equal(t, len(all), len(want)+1)
	gone := quota.Override{Policy: "a", Key: want[2].Key}
	equal(t, s.SetOverride(t.Context(), gone), nil)
	fails(t, s.SetOverride(t.Context(), gone), quota.ErrNotFound)
	list, position, err = s.ChangedOverrides(t.Context(), position)
	equal(t, err, nil)
	equal(t, len(list), 1)
	equal(t, list[0].Key, gone.Key)
	equal(t, list[0].Numbers == nil, true)
	list, same, err := s.ChangedOverrides(t.Context(), position)
	equal(t, err, nil)
	equal(t, len(list), 0)
	equal(t, same, position)
}

func badOverrides(t *testing.T, rows policystore.Backend) {
	s := policystore.New(rows)
	p := policy("a", 1)
	apply(t, s, policystore.Change{Policies: []quota.Policy{p}})
	good := quota.Override{Policy: "a", Key: []string{"1", "2"}, Numbers: numbers(1)}
	equal(t, s.SetOverride(t.Context(), good), nil)
	for _, c := range []struct {
		spoil func(*quota.Override)
		want  error
	}{
		{func(o *quota.Override) { o.Policy = "b" }, quota.ErrNotFound},
		{func(o *quota.Override) { o.Key = o.Key[:1] }, quota.ErrInvalid},
		{func(o *quota.Override) { o.Key = []string{"1", strings.Repeat("x", 1000)} }, quota.ErrInvalid},
		{func(o *quota.Override) { o.Expires = time.Now().Add(-time.Second) }, quota.ErrInvalid},
		{func(o *quota.Override) { o.Expires = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC) }, quota.ErrInvalid}, // elsewhere the year 10000
		{func(o *quota.Override) { o.Numbers = &quota.Numbers{Window: 1} }, quota.ErrInvalid},
	} {
		bad := good
		c.spoil(&bad)
		fails(t, s.SetOverride(t.Context(), bad), c.want)
	}

	p.Key = []string{"ip"}
	equal(t, len(apply(t, s, policystore.Change{Policies: []quota.Policy{p}}).Warnings), 1)
}

func expiry(t *testing.T, rows policystore.Backend) {
	s := policystore.New(rows)
	apply(t, s, policystore.Change{Policies: []quota.Policy{policy("a", 1)}})
	o := quota.Override{Policy: "a", Key: []string{"1", "2"}, Numbers: numbers(1)}
	equal(t, s.SetOverride(t.Context(), o), nil)
	_, position, err := s.ChangedOverrides(t.Context(), 0)
	equal(t, err, nil)

	o.Expires = time.Now().Add(-time.Hour)
	equal(t, rows.PutOverride(t.Context(), o), nil)
	list, err := s.ListOverrides(t.Context(), "a", quota.Override{}, 0)
	equal(t, err, nil)
	equal(t, len(list), 0)
	list, _, err = s.ChangedOverrides(t.Context(), 0)
	equal(t, err, nil)
	equal(t, len(list), 0)
	list, _, err = s.ChangedOverrides(t.Context(), position) // who has it learns that it is over
	equal(t, err, nil)
	equal(t, len(list) == 1 && list[0].Numbers == nil, true)

	// Old ones are cleared away with the next change.
	o.Expires = time.Now().Add(-25 * time.Hour)
	equal(t, rows.PutOverride(t.Context(), o), nil)
	o.Key, o.Expires = []string{"3", "4"}, time.Time{}
	equal(t, s.SetOverride(t.Context(), o), nil)
	list, _, err = rows.ChangedOverrides(t.Context(), 0)
	equal(t, err, nil)
	equal(t, list, []quota.Override{o})
}

// A reader that follows parallel writers ends with what they wrote.
func positions(t *testing.T, rows policystore.Backend) {
	s := policystore.New(rows)
	apply(t, s, policystore.Change{Policies: []quota.Policy{policy("a", 1)}})
	var writers sync.WaitGroup
	for w := range 8 {
		writers.Go(func() {
			for i := range 40 {
				o := quota.Override{Policy: "a", Key: []string{strconv.Itoa(w), strconv.Itoa(i)}, Numbers: numbers(int64(i))}
				if err := s.SetOverride(t.Context(), o); err != nil {
					t.Error(err)
				}
			}
		})
	}
	done := make(chan struct{})
	go func() { writers.Wait(); close(done) }()

	seen, position := map[string]int64{}, int64(0)
	for last := false; !last; {
		select {
		case <-done:
			last = true
		default:
		}
		list, next, err := s.ChangedOverrides(t.Context(), position)
		equal(t, err, nil)
		for _, o := range list {
			seen[fmt.Sprint(o.Key)] = *o.Numbers.Capacity
		}
		position = next
	}
	all, _, err := s.ChangedOverrides(t.Context(), 0)
	equal(t, err, nil)
	want := map[string]int64{}
	for _, o := range all {
		want[fmt.Sprint(o.Key)] = *o.Numbers.Capacity
	}
	equal(t, seen, want)
}

func tokens(t *testing.T, rows policystore.Backend) {
	s := policystore.New(rows)
	_, err := s.CreateToken(t.Context(), "", credentials.Token{Name: "ci", Role: credentials.Editor})
	fails(t, err, quota.ErrInvalid) // the first is an admin
	_, err = s.CreateToken(t.Context(), "", credentials.Token{Name: "root", Role: credentials.Admin})
	equal(t, err, nil)
	fails(t, s.RevokeToken(t.Context(), "", "root"), quota.ErrInvalid) // and the last

	later := time.Now().Add(time.Hour).Truncate(time.Second)
	secret, err := s.CreateToken(t.Context(), "", credentials.Token{Name: "ci", Role: credentials.Editor, Expires: later})
	equal(t, err, nil)
	_, err = s.CreateToken(t.Context(), "", credentials.Token{Name: "ci", Role: credentials.Viewer})
	fails(t, err, quota.ErrConflict)
	for _, bad := range []credentials.Token{{Role: credentials.Viewer}, {Name: "x", Role: "root"}, {Name: "x", Role: credentials.Viewer, Expires: time.Now()}} {
		_, err = s.CreateToken(t.Context(), "", bad)
		fails(t, err, quota.ErrInvalid)
	}

	got, err := s.Authenticate(t.Context(), secret)
	equal(t, err, nil)
	equal(t, got.Name == "ci" && got.Expires.Equal(later), true)
	equal(t, []bool{got.May(credentials.Viewer), got.May(credentials.Editor), got.May(credentials.Admin)}, []bool{true, true, false})
	equal(t, strings.Contains(string(got.Hash), secret), false)
	got.Name, got.Expires = "old", time.Now().Add(-time.Second)
	equal(t, rows.AddToken(t.Context(), got), nil)

	equal(t, s.RevokeToken(t.Context(), "", "ci"), nil)
	fails(t, s.RevokeToken(t.Context(), "", "ci"), quota.ErrNotFound)
	_, err = s.Authenticate(t.Context(), secret) // "old" has the same secret, and has expired
	fails(t, err, quota.ErrNotFound)
}
