package copies

import (
	"sync"
	"time"
)

const (
	// reportWork is how much of the ledger's time a report should take.
	reportWork = time.Second
	// maxReportWait includes the wait behind other reports. It keeps a long queue clear of the timeout.
	maxReportWait = 10 * time.Second

	minReportSize   = 8
	firstReportSize = 125
	maxReportSize   = 500
)

// pace adapts the number of records in a report. Each report has a fixed cost, so smaller ones
// only help a ledger whose own work is slow. They lengthen a queue, and do nothing about a lock.
type pace struct {
	mu   sync.Mutex
	size int
	// slowFrom and slowUntil are when the first and the last of a series of slow reports ended.
	slowFrom, slowUntil time.Time
}

// sentReport is a report that has just ended.
type sentReport struct {
	began   time.Time
	records int
	// others counts the records that the ledger merged for other reports meanwhile.
	others int64
	failed bool
}

// load is above 1 for a report that was too large.
func (r sentReport) load() float64 {
	took := time.Since(r.began).Seconds()
	work := took * float64(r.records) / float64(max(1, int64(r.records)+r.others))
	return max(work/reportWork.Seconds(), took/maxReportWait.Seconds())
}

func (p *pace) adapt(r sentReport) {
	p.mu.Lock()
	defer p.mu.Unlock()

	switch load := r.load(); {
	case load > 1:
		if r.began.Sub(p.slowUntil) > ReportTimeout {
			p.slowFrom = time.Now()
		}
		p.slowUntil = time.Now()

		// A lock delays only the reports in flight. Slow work also delays the next.
		if r.failed || !r.began.Before(p.slowFrom) {
			p.size = max(minReportSize, min(p.size, int(float64(r.records)/load)))
		}
	case load < 0.5 && r.records >= p.size:
		p.size = min(maxReportSize, p.size+p.size/2)
		p.slowUntil = time.Time{}
	}
}

func (p *pace) next() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.size
}
