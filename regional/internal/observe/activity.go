package observe

import (
	"strings"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/weirhq/weir/internal/model/activity"
)

// Activity is regional.Activity.
type Activity struct{ Checks, Denied, Fallbacks, Overloads int64 }

// Activity returns the current counts.
func (m *Metrics) Activity() Activity {
	blocked := m.blocked.Load()
	a := Activity{Checks: blocked, Denied: blocked + m.denied.Load(), Overloads: int64(read(m.Refused).GetCounter().GetValue())}
	for i, observer := range m.checks {
		histogram, _ := observer.(prometheus.Metric)
		n := int64(read(histogram).GetHistogram().GetSampleCount())
		if a.Checks += n; sources[i] == ByFailure {
			a.Fallbacks = n
		}
	}
	return a
}

// ShadowCounts returns how many checks a policy has seen, and how many it would have denied as a shadow.
func (m *Metrics) ShadowCounts(policy string) (checks, denied int64) {
	counts := m.countsOf(policy)
	for s := range sources {
		denied += counts.decisions[decisionShadowDenied][s].Load()
		checks += counts.decisions[decisionAllowed][s].Load()
	}
	return checks + denied, denied
}

// Counts implements activity.Source.
func (t *Traffic) Counts() map[string]activity.Counts {
	total := t.metrics.Activity()
	all := map[string]activity.Counts{activity.Total: {Admitted: total.Checks - total.Denied, Denied: total.Denied}}

	for key, value := range t.metrics.policies.Range {
		id, _ := key.(string)
		counts, _ := value.(*policyCounts)
		var sum activity.Counts
		for s := range sources {
			sum.Admitted += counts.decisions[decisionAllowed][s].Load()
			sum.Denied += counts.decisions[decisionDenied][s].Load() + counts.decisions[decisionShadowDenied][s].Load()
		}
		all[id] = sum
	}
	return all
}

// NamesSince implements activity.Source. It omits names that protobuf or PostgreSQL would refuse.
func (t *Traffic) NamesSince(since time.Time) (names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for name, seen := range t.names {
		if !seen.Before(since) && utf8.ValidString(name) && !strings.ContainsRune(name, 0) {
			names = append(names, name)
		}
	}
	return names
}

func read(metric prometheus.Metric) *dto.Metric {
	var out dto.Metric
	_ = metric.Write(&out) // counters and histograms do not fail
	return &out
}
