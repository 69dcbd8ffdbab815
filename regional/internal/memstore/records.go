package memstore

import (
	"context"
	"crypto/rand"
	"maps"
	"time"

	"github.com/weirhq/weir/quota"
)

// usageRecord is Store's copy of a quota.Record.
type usageRecord struct {
	account          quota.Account
	record           quota.Record
	writer           string
	synced, reported int64
}

func (m *Store) createRecordLocked(account quota.Account, region string) *usageRecord {
	u := &usageRecord{account: account, writer: region + "@" + rand.Text(), record: quota.Record{Writers: map[string]quota.Counts{}}}
	m.usage[account.Key] = u
	return u
}

func (m *Store) checkQuotaLocked(e quota.Entry) quota.Result {
	u, found := m.usage[e.Key]
	if !found {
		u = m.createRecordLocked(e.Quota.Account, e.Quota.Region)
	}
	total, agreed, cost := u.record.Total(), u.record.Agreed, int64(e.Cost)
	room := e.Quota.Account.Limit + u.record.Granted + u.record.Waived + total.Returned
	fits := total.Spent+cost <= room && (total.Spent+cost-agreed)*int64(e.Quota.Regions) <= room-agreed
	return quota.Result{
		OK: fits || cost == 0 || e.Quota.Force, Left: float64(room - total.Spent),
		Receipt: quota.Receipt{Own: u.record.Writers[u.writer], Unagreed: total.Spent - agreed, Created: !found},
	}
}

// charge adds a cost to the record and to the result of its check.
func (u *usageRecord) charge(cost int64, result *quota.Result) {
	result.Left -= float64(cost)
	result.Receipt.Unagreed += cost
	result.Receipt.Own.Spent += cost
	u.record.Writers[u.writer] = result.Receipt.Own
}

// UpdateRecord applies an update to a usage record and returns the result.
func (m *Store) UpdateRecord(_ context.Context, update quota.Update) (quota.Copy, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	u := m.usage[update.Account.Key]
	if u == nil {
		if update.Merge.Empty() {
			return quota.Copy{Account: update.Account}, nil
		}
		u = m.createRecordLocked(update.Account, update.Region)
	}
	u.account, u.record = update.Account, u.record.Merge(update.Merge)
	if update.Synced.Writer == u.writer {
		u.synced = max(u.synced, update.Synced.Changes)
	}
	if update.Reported.Writer == u.writer {
		u.reported = max(u.reported, update.Reported.Changes)
	}
	returned := min(update.Return, u.record.Used())
	if returned > 0 {
		own := u.record.Writers[u.writer]
		own.Returned += returned
		u.record.Writers[u.writer] = own
	}
	c := u.snapshot()
	c.Returned = returned
	return c, nil
}

// ScanRecords visits every usage record, and forgets those that have expired.
func (m *Store) ScanRecords(_ context.Context, visit func(quota.Copy)) error {
	var copies []quota.Copy
	m.mu.Lock()
	for key, u := range m.usage {
		if at, expires := u.account.Expires(); expires && time.Now().After(at) {
			delete(m.usage, key)
		} else {
			copies = append(copies, u.snapshot())
		}
	}
	m.mu.Unlock()
	for _, c := range copies {
		visit(c)
	}
	return nil
}

func (u *usageRecord) snapshot() quota.Copy {
	record, own := u.record, u.record.Writers[u.writer]
	record.Writers = maps.Clone(record.Writers)
	changes := own.Spent + own.Returned
	return quota.Copy{
		Account: u.account, Record: record, Version: quota.Version{Writer: u.writer, Changes: changes},
		Unsynced: u.synced < changes, Unreported: u.reported < changes,
	}
}
