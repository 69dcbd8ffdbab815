package quota

import "time"

// InForce returns the override that applies at t: o until it expires, and then
// its standing one. It returns nil when there is none. o may be nil.
func (o *Override) InForce(t time.Time) *Override {
	switch {
	case o == nil, o.Numbers == nil && o.Unreadable == nil:
		return nil
	case o.Expires.IsZero(), t.Before(o.Expires):
		return o
	}
	return o.Standing
}

type indexedOverride struct {
	Override
	// inForce is nil when the override or its policy is skipped, or the policy was deleted.
	inForce    *Numbers
	skipReason string
	standing   *indexedOverride
	// respells is the key under which Index.respelled lists the override, if it does.
	respells string
}

// indexOverride prepares an override of p, which is nil for an unknown or skipped policy.
func indexOverride(p *Policy, o Override) *indexedOverride {
	indexed := &indexedOverride{Override: o}
	if p == nil {
		return indexed
	}
	if indexed.skipReason = o.unusable(p); indexed.skipReason == "" {
		indexed.inForce = p.overridden(o.Numbers)
	}
	if o.Standing.InForce(o.Expires) != nil {
		indexed.standing = indexOverride(p, *o.Standing)
	}
	return indexed
}

// current returns the usable override that applies now, or nil. o may be nil.
func (o *indexedOverride) current() *indexedOverride {
	if o == nil || o.inForce != nil && (o.Expires.IsZero() || time.Now().Before(o.Expires)) {
		return o
	}
	return o.standing.current()
}
