package usage

import (
	"context"
	"maps"
	"slices"

	"github.com/weirhq/weir/internal/base/keyhash"
	"github.com/weirhq/weir/internal/model/directory"
	"github.com/weirhq/weir/internal/naming"
	"github.com/weirhq/weir/quota"
)

// formPeriods is how far FormsOfKey looks back for a period with usage.
const formPeriods = 3

// KeyForms says in which forms checks send an API key. Each form has balances of its own.
type KeyForms struct {
	// Hashed is the form of gateways and middleware. Unhashed is the key as its customer has it.
	Hashed, Unhashed bool
}

// OnlyUnhashed reports whether no check uses the balances of the key's hash.
func (f KeyForms) OnlyUnhashed() bool { return f.Unhashed && !f.Hashed }

// FormsOfKey returns the forms that the latest usage of a quota has. attributes holds the rest of the quota's key.
func (l *Ledger) FormsOfKey(ctx context.Context, p *quota.Policy, attributes map[string]string, key keyhash.Hash) (KeyForms, error) {
	if !slices.Contains(p.Key, directory.KeyAttribute) {
		return KeyForms{}, nil
	}

	unhashed, err := l.lastUsed(ctx, p, attributes, key)
	if err != nil {
		return KeyForms{}, err
	}
	hashed, err := l.lastUsed(ctx, p, attributes, key.Rehashed())
	return KeyForms{Hashed: hashed != "" && hashed >= unhashed, Unhashed: unhashed != "" && unhashed >= hashed}, err
}

// lastUsed returns the label of the latest period with usage under the digest of an API key, or "".
func (l *Ledger) lastUsed(ctx context.Context, p *quota.Policy, attributes map[string]string, digest keyhash.Hash) (string, error) {
	attributes = maps.Clone(attributes)
	attributes[directory.KeyAttribute] = digest.String()
	customer, _ := reported(p, attributes)

	entries, err := l.find(ctx, Query{Filter: Filter{Meter: p.MeterName(), Customer: customer}, Order: NewestFirst, Limit: formPeriods})
	for _, e := range entries {
		if e.Record.Used() != 0 {
			return e.Account.Period, nil
		}
	}
	return "", err
}

// MissesChecks reports whether the attributes of a quota's key have the hash of an API key that checks send only
// unhashed. recent knows of denied checks too, which leave no usage. It may be nil.
func (l *Ledger) MissesChecks(ctx context.Context, policy string, attributes map[string]string, recent naming.Source) (bool, error) {
	key, isHash := keyhash.ParseHex(attributes[directory.KeyAttribute])
	if !isHash {
		return false, nil
	}
	set, err := l.policies.Newest(ctx)
	p := set.Policy(policy)
	if p == nil || p.Algorithm != quota.Quota {
		return false, err
	}

	forms, err := l.FormsOfKey(ctx, p, attributes, key)
	if err != nil || !forms.OnlyUnhashed() {
		return false, err
	}

	var seen naming.Meanings
	if recent != nil {
		seen, _ = recent(ctx, []string{key.Hex()}) // without an answer, the usage decides
	}
	return len(seen) == 0, nil
}
