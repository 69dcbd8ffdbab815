package usage

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/weirhq/weir/quota"
)

// maxText bounds names, ids and messages, in bytes. Customers can be longer.
const maxText = 1000

// ReportUsage merges a node's records and returns the stored ones in the same order.
// An empty record without a denial changes nothing: nodes read that way after losing data.
// A malformed record is logged and returned unmerged, so that it cannot block its batch.
func (l *Ledger) ReportUsage(ctx context.Context, batch []quota.Usage) ([]quota.Record, error) {
	set, err := l.policies.Newest(ctx)
	if err != nil {
		return nil, err
	}
	valid := slices.DeleteFunc(slices.Clone(batch), malformed)
	entries, err := l.mergeBatch(ctx, set, valid)
	for errors.Is(err, quota.ErrConflict) {
		entries, err = l.mergeBatch(ctx, set, valid)
	}
	if err != nil {
		return nil, err
	}
	if err := l.addEvents(ctx, set, entries); err != nil {
		return nil, err
	}
	l.metrics.merged.Add(float64(len(valid)))
	records := make([]quota.Record, len(batch))
	for i, u := range batch {
		e, ok := entries[u.Account.Key]
		if !ok {
			l.metrics.rejected.Inc()
			slog.Warn("malformed usage record was not stored", "key", u.Account.Key, "meter", u.Account.Meter, "period", u.Account.Period)
			e = e.merge(u)
		}
		records[i] = e.Record
	}
	return records, nil
}

// mergeBatch writes the entries that the batch changes, and returns all that it names.
func (l *Ledger) mergeBatch(ctx context.Context, set quota.Set, batch []quota.Usage) (map[string]Entry, error) {
	keys := make([]string, len(batch))
	for i, u := range batch {
		keys[i] = u.Account.Key
	}
	stored, err := l.store.Load(ctx, keys)
	if err != nil {
		return nil, err
	}
	merged := make(map[string]Entry, len(batch))
	for _, u := range batch {
		e, repeated := merged[u.Account.Key]
		if !repeated {
			e = stored[u.Account.Key]
		}
		if u.Record.Empty() && !u.Denied { // only a read
			merged[u.Account.Key] = e
			continue
		}
		e = e.merge(u)
		if p := set.Policy(e.Account.Policy); p != nil {
			e.Unit = p.Unit
		}
		merged[u.Account.Key] = e
	}
	var changed []Entry
	for key, e := range merged {
		if e.differs(stored[key]) {
			e.Version++
			changed = append(changed, e)
		}
	}
	return merged, l.store.Save(ctx, changed)
}

func malformed(u quota.Usage) bool {
	a := u.Account
	badName := func(s string) bool { return s == "" || !plainText(s) }
	for writer := range u.Record.Writers {
		if badName(writer) {
			return true
		}
	}
	return slices.ContainsFunc([]string{a.Key, a.Meter, a.Period, a.Policy}, badName) ||
		slices.ContainsFunc([]time.Time{a.Start, a.End, a.At}, func(t time.Time) bool { return t.Year() < 1 || t.Year() > 9999 })
}

// plainText reports whether s is a short line that any store accepts.
func plainText(s string) bool {
	return len(s) <= maxText && utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}
