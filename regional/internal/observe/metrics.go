// Package observe reports what a node decides: metrics, the log of denials, hot keys and demand.
package observe

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/quota"
)

// Metrics of a Limiter. Labels come from closed sets: policies, regions and constants, never keys.
type Metrics struct {
	node     atomic.Pointer[Node]
	policies *sync.Map // *policyCounts by id

	Waits prometheus.Observer

	checks                       [len(sources)]prometheus.Observer
	questions, Dropped           *prometheus.CounterVec
	AwayOverdrafts               prometheus.Counter
	Flooded, Refused, Late       prometheus.Counter
	UnknownOutcomes, Unconfirmed prometheus.Counter
	QuotaOverdrafts, PutBack     prometheus.Counter
	KnownChecks, Unmatched       prometheus.Counter
	Skipped, Tickets             prometheus.Counter
	Untold, Booked               prometheus.Counter
	DroppedRepairs               prometheus.Counter
	homeEvents                   map[home.Event]prometheus.Counter

	denied, blocked atomic.Int64 // checks, for Totals
}

// The values of labels. Sources go from the fastest to the slowest.
var (
	sources        = [...]string{quota.ByMissingKey, quota.ByRemembered, quota.ByLease, quota.ByStore, quota.ByOverdraft, quota.ByDeadline, quota.ByFailure, quota.ByHome, quota.ByBorrowed, quota.ByUnconfirmed}
	decisions      = [...]string{decisionAllowed: "allowed", decisionDenied: "denied", decisionShadowDenied: "shadow-denied"}
	missingActions = [...]string{quota.MissingShare, quota.MissingSkip, quota.MissingDeny}
)

const (
	decisionAllowed = iota
	decisionDenied
	decisionShadowDenied
)

// keepDeleted outlasts the minute in which the history reads a deleted policy's last checks.
const keepDeleted = 2 * time.Minute

// policyCounts are the counters of one policy. They are dropped after it is deleted.
type policyCounts struct {
	decisions    [len(decisions)][len(sources)]atomic.Int64
	missingKeys  [len(missingActions)]atomic.Int64
	leasedWithID atomic.Int64
	// deleted is when a scrape first missed the policy.
	deleted atomic.Pointer[time.Time]
	suspect atomic.Pointer[suspect]
}

// NewMetrics registers the metrics, unless reg is nil.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	with := promauto.With(reg)
	m := &Metrics{
		policies:   &sync.Map{},
		homeEvents: newHomeEvents(with),
		questions: with.NewCounterVec(prometheus.CounterOpts{
			Name: "weir_questions_total", Help: "Calls to other regions, by region and by whether they were answered.",
		}, []string{"to", "result"}),
		AwayOverdrafts: with.NewCounter(prometheus.CounterOpts{
			Name: "weir_home_credit_checks_total", Help: "Checks that were admitted as overdrafts while another region was their bucket's home.",
		}),
		KnownChecks: with.NewCounter(prometheus.CounterOpts{
			Name: "weir_customer_checks_total", Help: "Checks for which the directory knew the customer.",
		}),
		Skipped: with.NewCounter(prometheus.CounterOpts{
			Name: "weir_corrections_skipped_total", Help: "Quotas that a call of Finish left unchanged, because their period was final or their meter was gone.",
		}),
		Tickets: with.NewCounter(prometheus.CounterOpts{
			Name: "weir_tickets_reported_total", Help: "Tickets that were reported to this node, without repeats. Sum it over all regions.",
		}),
		Unmatched: with.NewCounter(prometheus.CounterOpts{
			Name: "weir_corrections_unmatched_total", Help: "Calls of Settle or Refund with a cost that no policy counted, so that it may be missing from a bill.",
		}),
		Waits: with.NewHistogram(prometheus.HistogramOpts{
			Name: "weir_wait_seconds", Help: "Waits in line that admitted checks were given, for checks and policies that allow waiting.",
			Buckets: []float64{0, .1, .5, 1, 2.5, 5, 10, 30, 60, 300},
		}),
		Flooded: with.NewCounter(prometheus.CounterOpts{
			Name: "weir_questions_refused_total", Help: "Checks that could not borrow because too many borrow requests were in flight.",
		}),
		Refused: with.NewCounter(prometheus.CounterOpts{
			Name: "weir_checks_refused_total", Help: "Checks or batches for which the node had no memory to wait for Redis. RPC callers are refused; for gateways, onStoreFailure decides.",
		}),
		Late: with.NewCounter(prometheus.CounterOpts{
			Name: "weir_checks_late_total", Help: "Checks that were decided after their caller's deadline, or after it had hung up. A caller that fails open has let their requests pass.",
		}),
		UnknownOutcomes: with.NewCounter(prometheus.CounterOpts{
			Name: "weir_quota_unknown_outcomes_total", Help: "Quota charges and returns that timed out or got an unknown error, and may or may not have been applied.",
		}),
		QuotaOverdrafts: with.NewCounter(prometheus.CounterOpts{
			Name: "weir_quota_overdrafts_total", Help: "Quota charges beyond the region's allowance, for callers who could not wait for the other regions.",
		}),
		PutBack: with.NewCounter(prometheus.CounterOpts{
			Name: "weir_quota_records_put_back_total", Help: "Usage records that Redis had lost or set back, and that the node restored from its memory.",
		}),
		Unconfirmed: with.NewCounter(prometheus.CounterOpts{
			Name: "weir_quota_unconfirmed_total", Help: "Checks near the end of a quota that were decided without an answer from every region.",
		}),
		Booked: with.NewCounter(prometheus.CounterOpts{
			Name: "weir_quota_booked_corrections_total", Help: "Held corrections that went to the coordinators without passing Redis, because the node could not keep them. A repeat of one can count twice.",
		}),
		Untold: with.NewCounter(prometheus.CounterOpts{
			Name: "weir_fallback_lost_charges_total", Help: "Charges made without Redis that another node of the region may have missed, because a call failed or too many subjects waited.",
		}),
		DroppedRepairs: with.NewCounter(prometheus.CounterOpts{
			Name: "weir_share_repairs_dropped_total", Help: "Reports of a bucket's spending that a region missed, and that the node had no room to keep. A move of the shares can then change that customer's tokens.",
		}),
		Dropped: with.NewCounterVec(prometheus.CounterOpts{
			Name: "weir_quota_dropped_total", Help: "Quota jobs dropped from a full queue. Syncs and reports are recovered by a scan. A dropped replay, or one that is left when the node stops, leaves usage from a Redis outage unbilled.",
		}, []string{"queue"}),
	}
	with.NewCounterFunc(prometheus.CounterOpts{
		Name: "weir_blocked_checks_total", Help: "Checks that a block denied.",
	}, func() float64 { return float64(m.blocked.Load()) })
	checks := with.NewHistogramVec(prometheus.HistogramOpts{
		Name: "weir_check_seconds", Help: "Time to decide a check, by the slowest source that it needed.",
		Buckets: []float64{.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1},
	}, []string{"source"})
	for i, source := range sources {
		m.checks[i] = checks.WithLabelValues(source)
	}
	for _, queue := range []string{"replay", "routine", "sync", "report"} {
		m.Dropped.WithLabelValues(queue)
	}
	if reg != nil {
		reg.MustRegister(limiterCollector{m})
	}
	return m
}

// Node reads the state of a limiter when metrics are collected.
type Node struct {
	Policy      func(id string) *quota.Policy
	Skipped     func() []quota.Skipped
	Lag         func() (regions, ledger time.Duration)
	Memory      func() (bytes int, evicted int64)
	Corrections func() int
}

// Watch sets the limiter whose state is exported.
func (m *Metrics) Watch(n Node) { m.node.Store(&n) }

// Asked counts a call to another region.
func (m *Metrics) Asked(region string, err error) {
	result := "answered"
	if err != nil {
		result = "failed"
	}
	m.questions.WithLabelValues(region, result).Inc()
}

func (m *Metrics) countsOf(policy string) *policyCounts {
	stored, ok := m.policies.Load(policy)
	if !ok {
		stored, _ = m.policies.LoadOrStore(policy, &policyCounts{})
	}
	counts, _ := stored.(*policyCounts)
	return counts
}

// MissingKey counts a check that lacks a key attribute.
func (m *Metrics) MissingKey(p *quota.Policy) {
	m.countsOf(p.ID).missingKeys[slices.Index(missingActions[:], cmp.Or(p.OnMissingKey, quota.MissingShare))].Add(1)
}

// LeasedWithID counts a check of a leased policy that has a request id.
func (m *Metrics) LeasedWithID(p *quota.Policy) { m.countsOf(p.ID).leasedWithID.Add(1) }

// Blocked counts a check that a block denied.
func (m *Metrics) Blocked() { m.blocked.Add(1) }

// Decided counts a check.
func (m *Metrics) Decided(allowed bool, verdicts []Verdict, took time.Duration) {
	if !allowed {
		m.denied.Add(1)
	}
	slowest := 0
	for i := range verdicts {
		v := &verdicts[i]
		decision, source := decisionDenied, slices.Index(sources[:], v.Source)
		if !v.denies(allowed) {
			decision = decisionAllowed
		} else if v.Policy.Shadow {
			decision = decisionShadowDenied
		}
		counts := m.countsOf(v.Policy.ID)
		counts.decisions[decision][source].Add(1)
		counts.seeAddress(v)
		slowest = max(slowest, source)
	}
	if len(verdicts) > 0 {
		m.checks[slowest].Observe(took.Seconds())
	}
}

var (
	decisionsDesc = prometheus.NewDesc("weir_decisions_total",
		"Decisions by policy, result and source.", []string{"policy", "decision", "source"}, nil)
	missingKeyDesc = prometheus.NewDesc("weir_missing_key_total",
		"Checks that matched a policy and lacked one of its key attributes, by its onMissingKey.", []string{"policy", "action"}, nil)
	skippedDesc = prometheus.NewDesc("weir_policies_skipped",
		"Policies and overrides in force that this node cannot apply. The log names them.", nil, nil)
	syncLagDesc = prometheus.NewDesc("weir_quota_sync_lag_seconds",
		"Age of the oldest quota usage on this node that has not reached all regions.", nil, nil)
	reportLagDesc = prometheus.NewDesc("weir_quota_report_lag_seconds",
		"Age of the oldest quota usage of this node's region that exports lack.", nil, nil)
	correctionsDesc = prometheus.NewDesc("weir_quota_held_corrections",
		"Settle and Refund calls that this node holds until Redis or another region answers.", nil, nil)
	memoryDesc = prometheus.NewDesc("weir_fallback_memory_bytes",
		"Memory taken by the limits that this node keeps while Redis does not answer.", nil, nil)
	evictedDesc = prometheus.NewDesc("weir_fallback_evictions_total",
		"Limits that started afresh because the node's memory for deciding without Redis was full.", nil, nil)
)

// limiterCollector exports the metrics that depend on the limiter's current state.
type limiterCollector struct{ *Metrics }

func (limiterCollector) Describe(out chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{decisionsDesc, missingKeyDesc, skippedDesc, syncLagDesc, reportLagDesc, correctionsDesc, memoryDesc, evictedDesc} {
		out <- desc
	}
}

func (m limiterCollector) Collect(out chan<- prometheus.Metric) {
	node := m.node.Load()
	if node == nil {
		return
	}
	syncLag, reportLag := node.Lag()
	out <- prometheus.MustNewConstMetric(skippedDesc, prometheus.GaugeValue, float64(len(node.Skipped())))
	out <- prometheus.MustNewConstMetric(syncLagDesc, prometheus.GaugeValue, syncLag.Seconds())
	out <- prometheus.MustNewConstMetric(reportLagDesc, prometheus.GaugeValue, reportLag.Seconds())
	out <- prometheus.MustNewConstMetric(correctionsDesc, prometheus.GaugeValue, float64(node.Corrections()))
	bytes, evicted := node.Memory()
	out <- prometheus.MustNewConstMetric(memoryDesc, prometheus.GaugeValue, float64(bytes))
	out <- prometheus.MustNewConstMetric(evictedDesc, prometheus.CounterValue, float64(evicted))
	counter := func(desc *prometheus.Desc, n *atomic.Int64, labels ...string) {
		if value := n.Load(); value > 0 {
			out <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(value), labels...)
		}
	}
	for key := range m.policies.Range {
		id, _ := key.(string)
		counts := m.countsOf(id)
		if node.Policy(id) == nil {
			if since := counts.deleted.Load(); since == nil {
				counts.deleted.Store(new(time.Now()))
			} else if time.Since(*since) > keepDeleted {
				m.policies.Delete(id)
			}
			continue
		}

		counts.deleted.Store(nil)
		for d, decision := range decisions {
			for s, source := range sources {
				counter(decisionsDesc, &counts.decisions[d][s], id, decision, source)
			}
		}
		for a, action := range missingActions {
			counter(missingKeyDesc, &counts.missingKeys[a], id, action)
		}
	}
}
