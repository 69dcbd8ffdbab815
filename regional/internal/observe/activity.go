package observe

import (
	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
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

func read(metric prometheus.Metric) *dto.Metric {
	var out dto.Metric
	_ = metric.Write(&out) // counters and histograms do not fail
	return &out
}
