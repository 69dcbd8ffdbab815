package customers

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/base/paging"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/quota"
)

const maxSearchBytes = 256

// cursor is the last customer of a page.
type cursor struct {
	Match Match  `json:"match"`
	After string `json:"after"`
}

// Search implements directory.Reader. A large directory lists the matching ids first, and then the matching names.
// No error quotes the text, which may be an API key.
func (s *Store) Search(ctx context.Context, q directory.Query) (found directory.Found, err error) {
	text := strings.TrimSpace(q.Text)
	size, err := paging.Size("pageSize", q.Limit)
	if err != nil {
		return found, err
	}
	if found.Total, err = s.rows.Count(ctx); err != nil {
		return found, err
	}
	if text != "" && q.After == "" {
		if found.Customers, found.Key, err = s.byKey(ctx, text); err != nil || found.Key != nil {
			return found, err
		}
	}
	if text != "" {
		if err := directory.ValidateText("search", text, maxSearchBytes); err != nil {
			return found, err
		}
	}
	text, err = s.withPolicySpelling(ctx, text)
	if err != nil {
		return found, err
	}

	at := cursor{Match: IDPrefix}
	if text != "" && found.Total <= s.scanLimit || strings.Contains(text, "=") {
		at.Match = Anywhere
	}
	if paging.ReadToken(q.After, &at) != nil || at.Match < IDPrefix || at.Match > Anywhere {
		return found, paging.ErrToken
	}
	found.PrefixOnly = text != "" && at.Match != Anywhere
	for match, after := at.Match, at.After; ; match, after = NamePrefix, "" {
		room := size - len(found.Customers)
		list, err := s.selectVisible(ctx, Selection{Match: match, Text: text, After: after, Limit: room + 1}) // one more shows that a page follows
		if err != nil {
			return found, err
		}
		for _, c := range list[:min(room, len(list))] {
			found.Customers, at = append(found.Customers, c), cursor{match, c.ID}
			if match == NamePrefix {
				at.After = SearchTerm(&c)
			}
		}
		if len(list) > room {
			found.Next, err = paging.Token(at)
			return found, err
		}
		if match != IDPrefix || text == "" {
			return found, nil
		}
	}
}

// withPolicySpelling gives the name in NAME=VALUE the letter case of the policies, in which it is stored.
func (s *Store) withPolicySpelling(ctx context.Context, text string) (string, error) {
	name, value, named := strings.Cut(text, "=")
	if !named {
		return text, nil
	}
	rules, err := s.rules(ctx)
	if err != nil {
		return "", err
	}
	return rules.spelling(name) + "=" + value, nil
}

// byKey returns the one customer who has a key in force, given raw or as any hash that Weir shows. Otherwise it returns nothing.
func (s *Store) byKey(ctx context.Context, text string) ([]directory.Customer, *directory.Key, error) {
	for _, hash := range hashesIn(text) {
		if c, key, err := s.Owner(ctx, hash); err == nil {
			return []directory.Customer{c}, &key, nil
		} else if !errors.Is(err, quota.ErrNotFound) {
			return nil, nil, err
		}
	}
	return nil, nil, nil
}

// hashesIn returns the hashes of the API keys that a text may be, or may stand for.
func hashesIn(text string) []keyhash.Hash {
	hashes := slices.Compact([]keyhash.Hash{keyhash.Of(text), keyhash.Of(directory.BareKey(text))})
	if hash, ok := keyhash.ParseHex(strings.TrimPrefix(text, keyhash.Prefix)); ok {
		hashes = append(hashes, hash)
	}
	return hashes
}

// EndedKey returns the revoked or expired key that a text is, raw or as any hash that Weir shows, or else nil.
func (s *Store) EndedKey(ctx context.Context, text string) (*NamedKey, error) {
	hashes := hashesIn(text)
	named, err := s.NameKeys(ctx, hashes)
	for _, hash := range hashes {
		if key := named[hash]; key.Ended {
			return &key, err
		}
	}
	return nil, err
}

// selectVisible is Select without the customers who match only by a part of a secret, which searches could otherwise spell out.
func (s *Store) selectVisible(ctx context.Context, selection Selection) (visible []directory.Customer, err error) {
	if selection.Match != Anywhere {
		return s.rows.Select(ctx, selection)
	}
	secrets, err := s.Secrets(ctx)
	if err != nil {
		return nil, err
	}
	for wanted := selection.Limit; ; selection.Limit = paging.Max {
		list, err := s.rows.Select(ctx, selection)
		if err != nil {
			return nil, err
		}
		for _, c := range list {
			selection.After = c.ID
			if Finds(selection.Text, &c, secrets) {
				visible = append(visible, c)
			}
		}
		if len(visible) >= wanted || len(list) < selection.Limit {
			return visible[:min(wanted, len(visible))], nil
		}
	}
}

// Finds reports whether a text is part of a customer's id or name, or matches an attribute.
func Finds(text string, c *directory.Customer, secrets *Secrets) bool {
	return strings.Contains(SearchTerm(c), Fold(text)) || len(MatchingAttributes(text, c, secrets)) > 0
}

// MatchingAttributes returns the sorted names of the attributes whose value contains a text, or that the text gives
// as NAME=VALUE. The letter case of values is ignored. A secret value must be given whole and exactly; nil has no secrets.
func MatchingAttributes(text string, c *directory.Customer, secrets *Secrets) (names []string) {
	for name, value := range c.Attributes {
		whole, named := strings.CutPrefix(text, name+"=")
		matches := strings.Contains(Fold(value), Fold(text)) || named && Fold(whole) == Fold(value)
		if matches && (whole == value || text == value || secrets == nil || !secrets.Has(name)) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
