package regions

import "github.com/prometheus/client_golang/prometheus"

var (
	shareDesc = prometheus.NewDesc("weir_share_ratio",
		"A region's share of a divided limit, from 0 to 1. Every coordinator exports the same value.", []string{"policy", "region"}, nil)
	demandDesc = prometheus.NewDesc("weir_demand_tokens_per_second",
		"Tokens that a region's live nodes were asked of a divided limit, including denied ones. Every coordinator exports the same value.",
		[]string{"policy", "region"}, nil)
)

// Describe implements prometheus.Collector.
func (*Topology) Describe(out chan<- *prometheus.Desc) {
	out <- shareDesc
	out <- demandDesc
}

// Collect exports the shares and the demand as the last rebalance read them.
func (t *Topology) Collect(out chan<- prometheus.Metric) {
	state := t.LastState()
	demand := state.Demand(t.Fleet.Living())

	for policy, division := range state.Divisions {
		for region, share := range division.Shares {
			out <- prometheus.MustNewConstMetric(shareDesc, prometheus.GaugeValue, share, policy, region)
			out <- prometheus.MustNewConstMetric(demandDesc, prometheus.GaugeValue, demand[policy][region], policy, region)
		}
	}
}
