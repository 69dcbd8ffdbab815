package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/directory"
)

// keyRow is one of a customer's API keys on their page.
type keyRow struct {
	directory.Key
	// Link leads to the limits of this key. It is empty when no policy uses keys, or when the page shows them.
	Link  string
	Shown bool
	// Block is nil unless the key itself is blocked.
	Block *weirv1.Block

	// Admitted says that every policy would let a request with this key pass, and DeniedBy names those that would not.
	// Both are unset if the key was not judged, or is blocked.
	Admitted bool
	DeniedBy []string
}

// judgeKeys lists a customer's newest API keys, each with its own verdict if policies can tell them apart.
// It returns the subject whose limits the page shows. Unless the reference names a key, that has the most limited one.
func (pg *customerPage) judgeKeys(ctx context.Context, policies *catalogue, s *subject) (shown *subject, rows []keyRow, err error) {
	rows = listKeys(s)
	if len(rows) < 2 || policies.Uses[directory.KeyAttribute] == 0 {
		return s, rows, nil
	}

	subjects := map[keyhash.Hash]*subject{}
	for _, row := range rows {
		subjects[row.Hash], err = pg.subjectFinder.withKey(policies, s, row.Hash)
		if err != nil {
			return nil, nil, err
		}
	}
	if err := pg.subjectFinder.followChecks(ctx, policies, slices.Collect(maps.Values(subjects))...); err != nil {
		return nil, nil, err
	}
	if s.key != nil { // which may have been sent raw
		subjects[s.key.Hash] = s
	}
	background.Parallel(rows, func(i int, row keyRow) { rows[i].judge(pg.look(ctx, policies, subjects[row.Hash])) })

	if s.key == nil {
		s = subjects[slices.MaxFunc(rows, func(a, b keyRow) int { return cmp.Compare(a.urgency(), b.urgency()) }).Hash]
	}
	for i := range rows {
		row := &rows[i]
		row.Shown = subjects[row.Hash] == s
		if !row.Shown {
			row.Link = subjects[row.Hash].ref.Link("customer")
		}
	}
	return s, rows, nil
}

// listKeys has a customer's newest keys, and the one that the subject names.
func listKeys(s *subject) (rows []keyRow) {
	if s.customer == nil {
		return nil
	}

	now := time.Now()
	for _, key := range s.customer.NewestKeys(now) {
		rows = append(rows, keyRow{Key: key})
	}
	for _, key := range s.customer.KeysAt(now) {
		isNamed := s.key != nil && s.key.Hash == key.Hash
		if isNamed && !slices.ContainsFunc(rows, func(row keyRow) bool { return row.Hash == key.Hash }) {
			rows = append(rows, keyRow{Key: key})
		}
	}
	return rows
}

func (row *keyRow) judge(v verdict) {
	if v.Blocked == nil {
		row.DeniedBy = slices.Concat(v.DeniedBy, v.SomeDeniedBy)
		row.Admitted = len(row.DeniedBy) == 0 && len(v.Admitting) > 0 && !v.HasUnseen
	}
}

// urgency ranks a blocked key last, since its limits do not matter.
func (row *keyRow) urgency() int {
	if row.Admitted {
		return 1
	}
	return 2 * len(row.DeniedBy)
}

// ShownKey names the API key that the verdict and the limits are for, if the customer has several.
func (v customerView) ShownKey() string {
	if i := slices.IndexFunc(v.Keys, func(row keyRow) bool { return row.Shown }); i >= 0 {
		return v.Keys[i].Hash.String()
	}
	return ""
}

// OtherDeniedKeys lists the other API keys that are blocked, or limited in another way than the verdict says.
func (v customerView) OtherDeniedKeys() (rows []keyRow) {
	for _, row := range v.Keys {
		limited := len(row.DeniedBy) > 0 && !slices.Equal(row.DeniedBy, slices.Concat(v.DeniedBy, v.SomeDeniedBy))
		if (limited || row.Block != nil) && row.Hash != v.key {
			rows = append(rows, row)
		}
	}
	return rows
}

// AllKeysBlocked is also true where the look had no key, because no policy uses one.
func (v customerView) AllKeysBlocked() bool {
	return len(v.Keys) > 0 && v.Profile != nil && v.Profile.MoreKeys == 0 &&
		!slices.ContainsFunc(v.Keys, func(row keyRow) bool { return row.Block == nil })
}
