package memstore

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/mark"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
)

// overdraftPause is how long after a check elsewhere a region may overdraw.
const overdraftPause = time.Minute

// usageRecord is Store's copy of a quota.Record. It gives no claims, which only pay where nodes share a store.
type usageRecord struct {
	account          quota.Account
	record           quota.Record
	writer           string
	synced, reported int64
	// outdated says that the record awaits a comparison under a lowered limit.
	outdated bool
	// roseAt is when checks of other regions were last heard of.
	roseAt time.Time
	// explained is the other regions' usage that does not count for that, since it is old or a home has charged it for this region.
	explained int64
	// forgetAt ends the life of a record that is still empty then, or unused if expiresUnused is set.
	forgetAt      time.Time
	expiresUnused bool
}

// openLocked returns a record, or a new one that saveLocked has yet to store.
func (m *Store) openLocked(account quota.Account, region string) *usageRecord {
	if u := m.usage[account.Key]; u != nil && !u.expired(m.nowLocked()) {
		if u.record.Empty() { // in Redis, it would have no account yet
			u.account = account
		}
		return u
	}
	return &usageRecord{
		account: account, writer: region + "@" + rand.Text(), record: quota.Record{Writers: map[string]quota.Counts{}},
		forgetAt: m.nowLocked().Add(quota.EmptyRecordLifetime),
	}
}

func (m *Store) saveLocked(u *usageRecord) {
	if u.writeOff(); u.record.Empty() {
		u.record = quota.Record{Writers: u.record.Writers, Compared: u.record.Compared}
	}
	if !u.record.Empty() || u.record.Compared {
		m.usage[u.account.Key] = u
	}
}

func (u *usageRecord) expired(now time.Time) bool {
	return (u.record.Empty() || (u.expiresUnused && u.isUnused())) && !now.Before(u.forgetAt)
}

// isUnused reports whether the record holds only charges that were taken back because their checks were denied.
func (u *usageRecord) isUnused() bool {
	r := &u.record
	return r.Included == nil && r.Used() == 0 && r.Granted+r.Waived == 0 && r.Total().Overflowed == r.Total().Recovered
}

// writeOff keeps returns beyond the usage, and waivers of usage that was returned, from paying for later checks.
func (u *usageRecord) writeOff() {
	r, total := &u.record, u.record.Total()
	r.Voided = max(r.Voided, total.Returned-total.Spent)
	r.Lapsed = max(r.Lapsed, r.Waived-total.Unwaived-r.Used())
}

func (m *Store) checkQuotaLocked(e quota.Entry) quota.Result {
	q, cost := e.Quota, int64(e.Cost)
	u := m.openLocked(q.Account, q.Region)
	r, own := &u.record, u.record.Writers[u.writer]
	left := r.Remaining(q.Account.Limit - q.Wanted.Held)
	unagreed := r.Total().Spent - r.Agreed
	if q.Cautious && !q.Force && isLatest(q.Terms, r.Terms) && u.isOutdatedBy(q.Terms) {
		u.outdate()
	}
	receipt := quota.Receipt{
		Own: quota.Counts{Spent: own.Spent, Returned: own.Returned}, Unagreed: unagreed,
		Created: r.Empty() && !r.Compared, Uncompared: q.Cautious && !q.Force && !r.Compared,
		NewTerms: !r.Empty() && isLatest(q.Terms, r.Terms) && !samePlans(q.Terms, r.Terms),
	}
	fits, stale := cost <= left && u.passesAlone(q, cost, m.nowLocked()), receipt.Uncompared && u.outdated
	routine, marked := report.IsRoutine(r, u.region()) && hasTerms(r, q.Terms), max(u.synced, u.reported)
	marks := mark.Charge{Routine: routine, Queued: routine && marked >= 0 && marked < own.Spent+own.Returned, Outdated: stale && cost <= left}
	marks.Trust = u.trust()
	if !r.Empty() {
		marks.Writer = u.writer
	}
	ok := (fits || cost == 0 || q.Force) && !stale
	if !ok {
		marks.Given = new(r.Granted + r.Waived)
	}
	if q.Wanted.Marks {
		receipt.Marks = marks
	}
	return quota.Result{OK: ok, Left: float64(left), Receipt: receipt}
}

func (u *usageRecord) trust() mark.Trust {
	switch {
	case u.record.Compared:
		return mark.Compared
	case u.outdated:
		return mark.Doubted
	case u.synced > 0:
		return mark.Synced
	}
	return mark.Fresh
}

// unmark forgets what was synced and reported.
func (u *usageRecord) unmark() {
	u.synced = -1
	u.reported = -1
}

func (u *usageRecord) region() string { return quota.WriterRegion(u.writer) }

// passesAlone reports whether a cost that fits the known total passes without the other regions.
func (u *usageRecord) passesAlone(q *quota.Charge, cost int64, now time.Time) bool {
	r, regions := &u.record, int64(q.Regions)
	own, unagreed := r.Writers[u.writer].Spent, r.Total().Spent-r.Agreed
	limit := q.Account.Limit - q.Wanted.Held
	open := r.Remaining(limit) + unagreed
	if (unagreed+cost)*regions <= open {
		return !q.Cautious || r.Compared || own == 0 || (own+cost)*100 <= limit
	}
	wanted := q.Wanted.Overdraft && !q.Cautious
	return wanted && !u.outdated && unagreed*regions <= open && now.Sub(u.roseAt) >= overdraftPause
}

// isOutdatedBy reports whether known terms lower the limit of a record that only other regions have charged.
// A limit that the usage has passed, such as a soft one, bounded nothing.
func (u *usageRecord) isOutdatedBy(t quota.Terms) bool {
	r := &u.record
	if !r.Terms.Known() || samePlans(t, r.Terms) || r.Total().Spent == 0 || report.SpentIn(r, u.region()) > 0 {
		return false
	}
	former := r.Terms.Plans[0].Amount
	if r.Remaining(former.Limit) < 0 {
		former = quota.Amount{Unlimited: true}
	}
	return t.Plans[0].Less(former)
}

func (u *usageRecord) outdate() {
	u.outdated, u.record.Compared, u.synced, u.reported = true, false, -1, -1
}

// hasTerms reports whether a check would change neither the record's plans nor its included amount.
func hasTerms(r *quota.Record, t quota.Terms) bool {
	return t.Known() && samePlans(t, r.Terms) && r.Included != nil && !r.Included.Less(t.Included())
}

func samePlans(a, b quota.Terms) bool { return slices.Equal(a.Plans, b.Plans) && a.Zone == b.Zone }

func isLatest(check, stored quota.Terms) bool {
	return check.Known() && check.At.UnixMicro() >= stored.At.UnixMicro()
}

// setTerms stores the terms of the latest check, and its account.
func (u *usageRecord) setTerms(account quota.Account, t quota.Terms) {
	t.At, t.Start, t.End = time.UnixMicro(t.At.UnixMicro()).UTC(), account.Start, account.End
	u.account, u.record.Terms = account, t
}

// refuseQuotaLocked keeps the new terms of a check that takes nothing, and has a scan find them.
func (m *Store) refuseQuotaLocked(e quota.Entry, result *quota.Result) {
	if u := m.usage[e.Key]; result.Receipt.NewTerms {
		u.setTerms(e.Quota.Account, e.Quota.Terms)
		u.unmark()
	}
}

// chargeQuotaLocked adds a cost to the record and to the result of its check.
func (m *Store) chargeQuotaLocked(e quota.Entry, result *quota.Result) {
	u, cost := m.openLocked(e.Quota.Account, e.Quota.Region), int64(e.Cost)
	result.Receipt.Created = u.record.Empty()
	result.Left -= e.Cost
	result.Receipt.Unagreed += cost
	result.Receipt.Own.Spent += cost
	if e.Quota.Wanted.Marks {
		result.Receipt.Marks.Writer = u.writer
	}
	u.add(quota.Counts{Spent: cost})
	if isLatest(e.Quota.Terms, u.record.Terms) {
		u.setTerms(e.Quota.Account, e.Quota.Terms)
	}
	if q := e.Quota; q.Final && q.Terms.Known() && (u.record.Included == nil || u.record.Included.Less(q.Terms.Included())) {
		u.record.Included = new(q.Terms.Included())
	}
	m.usage[e.Key] = u
}

func (u *usageRecord) add(more quota.Counts) {
	if more != (quota.Counts{}) {
		u.record.Writers[u.writer] = report.AddCounts(u.record.Writers[u.writer], more)
	}
}

// UpdateRecord applies an update to a usage record and returns the result.
func (m *Store) UpdateRecord(_ context.Context, update quota.Update) (quota.Copy, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	u := m.openLocked(update.Account, update.Region)
	outdated := false
	// As in update.lua, a tie changes nothing.
	if t := update.Merge.Terms; t.Known() && t.At.UnixMicro() > u.record.Terms.At.UnixMicro() {
		outdated = !update.Merge.Compared && u.isOutdatedBy(t)
		u.setTerms(update.Account.Under(t), t)
	} else if !u.record.Terms.Known() {
		u.account = update.Account
	}
	update.Merge.Terms = u.record.Terms
	known := u.spentElsewhere()
	u.merge(&update.Merge)
	u.hear(known, update.Marks, m.nowLocked())
	if update.Marks.Unmark && !u.record.Empty() {
		u.unmark()
	}
	if update.Synced.Writer == u.writer {
		u.synced = max(u.synced, update.Synced.Changes)
	}
	if update.Reported.Writer == u.writer {
		u.reported = max(u.reported, update.Reported.Changes)
	}
	if outdated {
		u.outdate()
	}
	u.writeOff()
	returned := max(0, min(update.Return, u.record.Used()))
	u.add(quota.Counts{Returned: returned})
	u.expiresUnused = update.Marks.ExpireUnused && !u.record.Empty() && u.isUnused()
	if u.expiresUnused {
		u.forgetAt = m.nowLocked().Add(quota.EmptyRecordLifetime)
	}
	m.saveLocked(u)
	c := u.snapshot()
	c.Returned = returned
	return c, nil
}

func (u *usageRecord) spentElsewhere() int64 {
	return u.record.Total().Spent - report.SpentIn(&u.record, u.region())
}

// hear notes the checks of other regions that an update has revealed. known is what those had spent before it.
func (u *usageRecord) hear(known int64, marks mark.Update, now time.Time) {
	if u.record.Empty() { // Redis does not store it
		return
	}
	if spent := u.spentElsewhere(); spent > known || marks.Asked > 0 {
		if now.Sub(u.roseAt) >= overdraftPause {
			u.explained = max(u.explained, known)
		}
		u.explained += marks.Asked
		if spent <= u.explained {
			u.roseAt = time.Time{}
		} else if spent > known {
			u.roseAt = now
		}
	}
	if marks.Served {
		u.roseAt = now
	}
}

func (u *usageRecord) merge(other *quota.Record) {
	for writer, counts := range other.Writers {
		known, own := u.record.Writers[writer], quota.WriterRegion(writer) == u.region()
		if own && (counts.Spent > known.Spent || counts.Returned > known.Returned) {
			u.unmark() // for a scan to find
		}
	}
	u.record, u.outdated = u.record.Merge(*other), u.outdated && !other.Compared
}

// CorrectRecord applies a correction to a usage record, unless it is a repeat.
func (m *Store) CorrectRecord(_ context.Context, c quota.Correction) (quota.Corrected, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	result, err := m.correctLocked(&c)
	if err == nil && c.Wanted.Marks {
		result.After = new(m.openLocked(c.Account, c.Region).snapshot().Record)
	}
	return result, err
}

func (m *Store) correctLocked(c *quota.Correction) (quota.Corrected, error) {
	now := m.elapsedLocked()
	for _, key := range c.Markers {
		var marked []member
		m.limits.edit(key, now, func(r *record) { marked = r.liveMembers(quota.CorrectionMemory, now) })
		if len(marked) > 0 {
			return quota.RepeatOf(marked[0].name), nil
		}
	}
	if c.Units == 0 {
		return quota.Corrected{}, nil
	}

	u := m.openLocked(c.Account, c.Region)
	change, result := report.Effect(c, &u.record)
	if used := u.record.Used(); change.Returned > used {
		if c.Wanted.Uncut {
			return quota.Corrected{}, report.ErrExceedsUsage
		}
		change.Returned = used
		result.Applied = -used
	}

	if !u.record.Terms.Known() {
		u.account = c.Account
		if c.Units > 0 && c.Terms.Known() && len(u.record.Writers) == 0 {
			u.setTerms(c.Account, c.Terms)
			u.record = u.record.Merge(quota.Record{Included: new(c.Terms.Included())})
		}
	}
	u.add(change)
	if result.Applied == 0 && result.Overflow != 0 && !u.record.Empty() {
		u.unmark() // for a scan to find
	}
	m.saveLocked(u)
	if len(c.Markers) > 0 {
		marker := quota.Entry{Capacity: 1, Window: quota.CorrectionMemory, Member: result.Member()}
		m.limits.edit(c.Markers[0], now, func(r *record) { r.take(marker, &quota.Result{}, now) })
	}
	return result, nil
}

// ScanRecords visits every usage record, and forgets those that have expired.
func (m *Store) ScanRecords(_ context.Context, visit func(quota.Copy)) error {
	var copies []quota.Copy
	m.mu.Lock()
	for key, u := range m.usage {
		if at, expires := u.account.Expires(); (expires && m.nowLocked().After(at)) || u.expired(m.nowLocked()) {
			delete(m.usage, key)
		} else if !u.record.Empty() {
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
	record.Writers, record.Grants = maps.Clone(record.Writers), maps.Clone(record.Grants)
	if record.Empty() {
		return quota.Copy{Account: u.account, Record: record}
	}
	changes := own.Spent + own.Returned
	return quota.Copy{
		Account: u.account, Record: record, Version: quota.Version{Writer: u.writer, Changes: changes},
		Unsynced: u.synced < changes, Unreported: u.reported < changes, Marks: mark.Copy{Reported: max(0, u.reported)},
	}
}
