package overload

import (
	"slices"
	"time"
)

const (
	// A period has at least so many requests, and lasts at least so long.
	periodRequests = 100
	minPeriod      = time.Second
	// busierBy is the least rise in throughput that is not taken for chance.
	busierBy = 1.5
	// congestedPeriods is how many periods in a row show a standing queue.
	congestedPeriods = 2
)

// trend compares a route with its fastest period, to find a queue that does not grow visibly: that
// of a fixed number of callers, or one that builds so slowly that the usual latency follows it.
// A slow dependency also delays every request, but does not come with more traffic.
type trend struct {
	fastest history
	// fastestRate is the fewest requests per second of the periods that have been the fastest.
	fastestRate float64

	current period
	// congested counts the latest periods in a row that were both slower and busier.
	congested int
}

type period struct {
	began    time.Time
	requests int
	total    time.Duration
	samples  []time.Duration
}

// record takes a request, and reports whether it completes the evidence of a standing queue.
func (t *trend) record(now time.Time, latency time.Duration) (queueing bool) {
	p := &t.current
	if p.requests == 0 {
		p.began = now
	}
	p.requests++
	p.total += latency
	p.samples = newest(append(p.samples, latency))

	// The fastest requests end first, so a short period would see only those.
	length := now.Sub(p.began)
	if p.requests < periodRequests || length < max(minPeriod, 2*p.total/time.Duration(p.requests)) {
		return false
	}

	t.compare(p.samples, float64(p.requests)/length.Seconds())
	t.current = period{}
	return t.congested >= congestedPeriods
}

func (t *trend) compare(samples []time.Duration, rate float64) {
	var latest history
	latest.add(samples)
	switch {
	case !t.fastest.known():
		t.fastest = latest
		t.fastestRate = rate
	case latest.median < t.fastest.median*3/4:
		t.fastest = latest
		t.fastestRate = min(t.fastestRate, rate)
	}

	if slices.Min(samples) > t.fastest.target() && rate > busierBy*t.fastestRate {
		t.congested++
	} else {
		t.congested = 0
	}
}

// resume forgets the evidence from before an episode.
func (t *trend) resume() {
	t.current = period{}
	t.congested = 0
}
