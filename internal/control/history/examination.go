package history

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/activity"
	"github.com/weirhq/weir/policystore"
	"github.com/weirhq/weir/quota"
)

// examination is the state of the installation at the end of a minute.
type examination struct {
	history *History
	until   time.Time
	set     quota.Set
	// policies are those that are expected to have checks.
	policies map[string]*quota.Policy
	// activeSince holds the regions that are not drained or removed.
	activeSince map[string]time.Time
	// recent holds the regions' totals for the length of a silence.
	recent []Series
}

func (h *History) newExamination(ctx context.Context, until time.Time) (*examination, error) {
	set, err := h.policies.Newest(ctx)
	if err != nil {
		return nil, err
	}
	regions, err := h.policies.Regions(ctx)
	if err != nil {
		return nil, err
	}

	e := &examination{history: h, until: until, set: set, policies: limitingPolicies(set), activeSince: map[string]time.Time{}}
	for _, r := range regions {
		if !r.State.Retired() {
			e.activeSince[r.Name] = r.Changed
		}
	}
	e.recent, err = h.Read(ctx, activity.Total, Span{time.Minute, until.Add(-silence), until})
	return e, err
}

// limitingPolicies leaves out overflow quotas too, whose checks end whenever a period does.
func limitingPolicies(set quota.Set) map[string]*quota.Policy {
	policies := map[string]*quota.Policy{}
	for i := range set.Policies {
		if p := &set.Policies[i]; !p.Shadow && (!p.Unlimited || p.Algorithm == quota.Quota) {
			policies[p.ID] = p
		}
	}
	for i := range set.Policies {
		delete(policies, set.Policies[i].Overflow)
	}
	return policies
}

// silentStreams returns the last day's checks of the streams that may have stopped.
func (e *examination) silentStreams(ctx context.Context) (map[Stream]int64, error) {
	recent, err := e.checks(ctx, Span{time.Minute, e.until.Add(-silence), time.Now()})
	if err != nil {
		return nil, err
	}
	checks, err := e.checks(ctx, Span{time.Hour, e.until.Add(-day).Truncate(time.Hour), e.until})
	if err != nil {
		return nil, err
	}

	maps.DeleteFunc(checks, func(s Stream, n int64) bool {
		_, active := e.activeSince[s.Region]
		watched := active || e.policies[s.Policy] != nil
		return !watched || recent[s] > 0 || n < steadyMinutes*steadyRate
	})
	return checks, nil
}

// checks adds up the checks of each stream.
func (e *examination) checks(ctx context.Context, span Span) (map[Stream]int64, error) {
	byOrigin, err := e.history.store.Checks(ctx, span)

	sums := map[Stream]int64{}
	for origin, n := range byOrigin {
		if origin.Policy == activity.Total {
			sums[Stream{Region: origin.Region}] += n
		} else {
			sums[Stream{Policy: origin.Policy}] += n
		}
	}
	return sums, err
}

// merge sums a stream's series over the active regions. It drops the minutes before a region was
// resumed, whose traffic ended on purpose, and keeps those hours as precedents.
func (e *examination) merge(s Stream, step time.Duration, all []Series) timeline {
	sums := map[time.Time]Point{}
	for _, series := range all {
		since, active := e.activeSince[series.Region]
		if !active || (s.Region != "" && s.Region != series.Region) {
			continue
		}

		for _, p := range series.Points {
			if step == time.Minute && p.Start.Before(since.Truncate(time.Minute)) {
				continue
			}
			if sum, ok := sums[p.Start]; ok {
				p.Counts = p.Plus(sum.Counts)
				if p.Coverage != sum.Coverage {
					p.Coverage = Partial
				}
			}
			sums[p.Start] = p
		}
	}
	return slices.SortedFunc(maps.Values(sums), func(a, b Point) int { return a.Start.Compare(b.Start) })
}

func (e *examination) read(ctx context.Context, s Stream, step, length time.Duration) (timeline, error) {
	series, err := e.history.Read(ctx, s.Policy, Span{step, e.until.Add(-length).Truncate(step), e.until})
	return e.merge(s, step, series), err
}

// judge returns nil if the silence of a stream is ordinary.
func (e *examination) judge(ctx context.Context, s Stream) (stop *Stop, err error) {
	minutes, err := e.read(ctx, s, time.Minute, minutesKept)
	if err != nil {
		return nil, err
	}
	hours, err := e.read(ctx, s, time.Hour, (week+2)*day)
	if err != nil {
		return nil, err
	}

	stop = findStop(s, minutes, hours)
	if stop == nil {
		return nil, nil
	}
	if s.Policy == activity.Total {
		return e.unlessDeleted(ctx, stop)
	}

	// A policy that was deleted and has just returned has had no time for checks.
	changes, _, err := e.history.policies.Audit(ctx, policystore.AuditQuery{Kinds: []string{policystore.AuditPolicy}, Subject: s.Policy, Limit: 1})
	if err != nil {
		return nil, err
	}
	if len(changes) > 0 {
		stop.due = later(stop.due, changes[0].Time.Add(silence))
	}
	return stop, e.compareAttributes(ctx, stop)
}

// unlessDeleted drops the stop of a region whose steady checks were those of deleted policies.
// A check that matches no policy is not counted, although its caller still sends it.
func (e *examination) unlessDeleted(ctx context.Context, stop *Stop) (*Stop, error) {
	before, err := e.history.store.Checks(ctx, Span{time.Minute, stop.Since.Add(-silence), stop.Since})
	if err != nil {
		return nil, err
	}

	var deleted, remaining int64
	for origin, n := range before {
		switch {
		case origin.Region != stop.Region, origin.Policy == activity.Total:
		case e.set.Policy(origin.Policy) == nil:
			deleted += n
		default:
			remaining += n
		}
	}

	if deleted > 0 && remaining < silentMinutes*steadyRate {
		return nil, nil
	}
	return stop, nil
}

// compareAttributes skips the minutes just before the stop, in which a deploy was under way.
func (e *examination) compareAttributes(ctx context.Context, stop *Stop) error {
	before, err := e.history.store.Attributes(ctx, Span{time.Minute, stop.Since.Add(-time.Hour), stop.Since.Add(-2 * silence)})
	if err != nil {
		return err
	}
	after, err := e.history.store.Attributes(ctx, Span{time.Minute, stop.Since, stop.Since.Add(silence)})
	if err != nil || len(after) == 0 {
		return err
	}

	p := e.policies[stop.Policy]
	for _, name := range union(p.Key, slices.Collect(maps.Keys(p.Conditions()))) {
		if slices.Contains(before, name) && !slices.Contains(after, name) {
			stop.Lacking = append(stop.Lacking, name)
		}
	}
	stop.Added = slices.DeleteFunc(after, func(name string) bool { return slices.Contains(before, name) })
	return nil
}
