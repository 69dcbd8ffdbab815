package observe

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/weirhq/weir/internal/model/home"
)

func newHomeEvents(with promauto.Factory) map[home.Event]prometheus.Counter {
	claims := with.NewCounterVec(prometheus.CounterOpts{
		Name: "weir_home_claims_total", Help: "Claims of this region to hold a whole token bucket, by kind: first or renewal.",
	}, []string{"kind"})
	won := with.NewCounterVec(prometheus.CounterOpts{
		Name: "weir_homes_won_total", Help: "Claims that all regions agreed to, by kind. A first claim begins a home.",
	}, []string{"kind"})
	ended := with.NewCounterVec(prometheus.CounterOpts{
		Name: "weir_homes_ended_total", Help: "Homes that ended before they expired, by reason: strays, part, renewal, debt, drain or reset.",
	}, []string{"reason"})
	counters := map[home.Event]prometheus.Counter{
		home.Claimed: claims.WithLabelValues("first"), home.Renewing: claims.WithLabelValues("renewal"),
		home.Won: won.WithLabelValues("first"), home.Renewed: won.WithLabelValues("renewal"),
	}
	for _, reason := range home.Ends {
		counters[reason] = ended.WithLabelValues(string(reason))
	}
	return counters
}

// HomeEvent counts what a transfer did to a bucket's home.
func (m *Metrics) HomeEvent(e home.Event) {
	if counter := m.homeEvents[e]; counter != nil {
		counter.Inc()
	}
}
