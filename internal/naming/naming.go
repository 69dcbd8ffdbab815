// Package naming reads the names that people give to a customer: NAME=VALUE, and every identifier that Weir prints.
//
// Digests and Redis keys are hashes. A Resolver reverses them by asking its sources for a known value with that hash.
package naming

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirhq/weir/internal/lookup"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/rpc/wire"
	"github.com/weirhq/weir/quota"
)

const (
	customerAttribute = directory.CustomerAttribute
	keyAttribute      = directory.KeyAttribute
)

// Meaning is what an identifier can stand for: one attribute for a value or a digest, and a policy's key for a Redis key.
type Meaning map[string]string

// Source returns the meanings that it knows of some identifiers, in one pass. It may return some together with an error.
type Source func(ctx context.Context, identifiers []string) (Meanings, error)

// Customers is the directory.
type Customers interface {
	// Complete returns a copy of a request's attributes as policies see them.
	Complete(ctx context.Context, attributes map[string]string) (map[string]string, error)
	Empty(ctx context.Context) (bool, error)
}

// Resolver turns names into attributes. Its results hold real values, also secret ones.
type Resolver struct {
	Policies func(context.Context) (quota.Set, error)
	// Customers is nil for an empty directory.
	Customers Customers
	// Sources are asked in order, until one knows the identifier.
	Sources []Source
	// Checked has only the values of recent checks. It is nil on a node.
	Checked Source
}

// redisKey matches the key of a limit. The groups are its part without generation and algorithm, its policy or meter, and the mark of a quota.
var redisKey = regexp.MustCompile(`^(rl:\{[^{}]+\}:([^#]+)(?:#[0-9a-f]{16})?)(?:#g[A-Z2-7]+)?(?:#log|#slots(?:#address)?|(#quota)(?::.+)?)?$`)

// IsIdentifier reports whether a text is a digest or a Redis key, which stand for a value but are none.
func IsIdentifier(text string) bool { return quota.IsDigest(text) || redisKey.MatchString(text) }

// Unquote returns the value that a table shows as this text, whose quotes a shell may have removed. A text without escapes stays.
func Unquote(text string) string {
	for _, quoted := range []string{text, `"` + text + `"`} {
		if value, err := strconv.Unquote(quoted); err == nil && quoted[0] == '"' {
			return value
		}
	}
	return text
}

// only returns the attribute and the value of the meaning of a value or digest.
func (m Meaning) only() (attribute, value string) {
	for attribute, value = range m {
		break
	}
	return attribute, value
}

// Value returns the value behind a digest, or quota.ErrNotFound.
func (r *Resolver) Value(ctx context.Context, digest string) (string, error) {
	return r.newSearch(nil).value(ctx, digest)
}

// unknown explains that an identifier cannot be reversed. cause is why a source did not answer, or nil.
func unknown(identifier string, cause error) error {
	if cause != nil {
		return fmt.Errorf("%w: cannot find the value behind %.200s: %s; try again, or give the real value", quota.ErrUnavailable, identifier, cause.Error())
	}
	return fmt.Errorf("%w: %.200s stands for a value that is not in the directory or in a recent check. "+
		"Give the real value (--api-key KEY behind a gateway), or try again after the customer's next request", quota.ErrNotFound, identifier)
}

// Reveal returns a copy of the attributes in which the digests of secret values are replaced by those values.
// With quota.ErrNotFound or quota.ErrUnavailable, the copy still has the digests that could not be reversed.
func (r *Resolver) Reveal(ctx context.Context, attributes map[string]string) (map[string]string, error) {
	revealed := maps.Clone(attributes)
	if !slices.ContainsFunc(slices.Collect(maps.Values(attributes)), quota.IsDigest) {
		return revealed, nil
	}
	set, err := r.Policies(ctx)
	if err != nil {
		return revealed, err
	}
	vocabulary := wire.NewVocabulary(set.Policies)
	digests := maps.Clone(attributes)
	maps.DeleteFunc(digests, func(name, value string) bool { return !quota.IsDigest(value) || !vocabulary.Secret(name) })
	s := r.newSearch(slices.Collect(maps.Values(digests)))
	for _, name := range slices.Sorted(maps.Keys(digests)) {
		value, failed := s.value(ctx, digests[name])
		if failed == nil {
			revealed[name] = value
		} else if err == nil {
			err = failed
		}
	}
	return revealed, err
}

// Identify returns a request's attributes as policies see them, and whether the directory knows its customer.
func (r *Resolver) Identify(ctx context.Context, attributes map[string]string) (completed map[string]string, known bool, err error) {
	if r.Customers == nil {
		return lookup.With(attributes, nil), false, nil
	}
	completed, err = r.Customers.Complete(ctx, attributes)
	return completed, completed[lookup.Known] != "", err
}

// Quotas returns the policies that count on a meter. They all have the same key.
func Quotas(set quota.Set, meter string) (policies []*quota.Policy) {
	for i := range set.Policies {
		if p := &set.Policies[i]; p.Algorithm == quota.Quota && p.MeterName() == meter {
			policies = append(policies, p)
		}
	}
	return policies
}

// owners returns the policies that a Redis key can belong to.
func owners(set quota.Set, key string) []*quota.Policy {
	parts := redisKey.FindStringSubmatch(key)
	if p := set.Policy(parts[2]); p != nil && parts[3] == "" {
		return []*quota.Policy{p}
	}
	return Quotas(set, parts[2])
}

func list(names []string) string { return "[" + strings.Join(names, ", ") + "]" }
