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
	// trial is nil unless the size has just shrunk.
	trial *trial
}

// trial lets the next report show whether the ledger is slow, or was only locked. The size cannot
// wait for that answer: further large reports to a slow ledger would time out.
type trial struct {
	began      time.Time
	formerSize int
}

// sentReport is a report that has just ended.
type sentReport struct {
	began   time.Time
	records int
	// others counts the records that the ledger merged for other reports meanwhile.
	others int64
	failed bool
}

func (p *pace) adapt(r sentReport) {
	took := time.Since(r.began)
	perRecord := max(time.Microsecond, took/time.Duration(max(1, int64(r.records)+r.others)))
	affordable := int(reportWork / perRecord)
	if took > maxReportWait {
		affordable = min(affordable, int(time.Duration(r.records)*maxReportWait/took))
	}
	quick := affordable > 2*r.records && took < maxReportWait/2

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.trial != nil && !r.began.Before(p.trial.began) {
		if quick && !r.failed {
			p.size = max(p.size, min(p.trial.formerSize, affordable))
		}
		p.trial = nil
	}

	switch {
	case took > reportWork && affordable < p.size:
		if p.trial == nil && !r.failed {
			p.trial = &trial{began: time.Now(), formerSize: p.size}
		}
		p.size = max(minReportSize, affordable)
	case quick && r.records >= p.size:
		p.size = min(maxReportSize, p.size+p.size/2)
	}
}

func (p *pace) next() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.size
}
