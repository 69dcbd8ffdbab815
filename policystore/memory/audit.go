package memory

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/weirhq/weir/policystore"
)

// auditLog has locks of its own, so that a change can take the backend's, and read the log.
type auditLog struct {
	// changing admits one change at a time.
	changing sync.Mutex

	mu      sync.Mutex
	entries []policystore.AuditEntry
	ids     map[string]bool
}

// Audited runs a change and appends its entries.
func (b *Backend) Audited(_ context.Context, change func(policystore.Backend) ([]policystore.AuditEntry, error)) error {
	b.audit.changing.Lock()
	defer b.audit.changing.Unlock()
	entries, err := change(b)
	if err != nil {
		return err
	}

	b.audit.mu.Lock()
	defer b.audit.mu.Unlock()
	for _, e := range entries {
		if !b.audit.ids[e.ID] {
			b.audit.ids[e.ID] = true
			e.Number = int64(len(b.audit.entries)) + 1
			b.audit.entries = append(b.audit.entries, e)
		}
	}
	return nil
}

// AuditEntries lists entries, newest first.
func (b *Backend) AuditEntries(_ context.Context, q policystore.AuditQuery) (list []policystore.AuditEntry, err error) {
	b.audit.mu.Lock()
	defer b.audit.mu.Unlock()
	for _, e := range slices.Backward(b.audit.entries) {
		if len(list) == q.Limit {
			break
		}
		byActor := q.Actor == "" || strings.EqualFold(cmp.Or(e.Actor, policystore.Anonymous), q.Actor)
		bySubject := q.Subject == "" || e.Subject == q.Subject || slices.Contains(q.OrSubjects, e.Subject) ||
			slices.ContainsFunc(e.Key, func(value string) bool { return slices.Contains(q.OrValues, value) })
		if (q.Before == 0 || e.Number < q.Before) && !e.Time.Before(q.Since) && byActor && bySubject &&
			(len(q.Kinds) == 0 || slices.Contains(q.Kinds, e.Kind)) && (len(q.Key) == 0 || slices.Equal(e.Key, q.Key)) {
			list = append(list, e)
		}
	}
	return list, nil
}
