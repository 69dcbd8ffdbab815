package console

import (
	"math"
	"time"
)

const (
	chartBars = 60
	// chartLag leaves out the time for which nodes have yet to be polled.
	chartLag = pollInterval + 500*time.Millisecond
)

// chart is a stacked bar chart of checks per second. The SVG is chartBars wide and 100 high.
type chart struct {
	Bars       []bar
	Top, Half  float64
	Times      []time.Time
	Now, Total traffic
}

type bar struct {
	X     int
	Start time.Time
	Rate  traffic
	// Heights in percent.
	Admitted, Denied float64
}

func (m *monitor) chart(span time.Duration, now time.Time) chart {
	m.mu.Lock()
	defer m.mu.Unlock()
	width, end := span/chartBars, now.Add(-chartLag).Truncate(pollInterval)
	first := end.Add(-pollInterval).Truncate(width).Add(width - span)
	rate := func(from, to time.Time) traffic {
		return m.traffic.sum(from, to).perSecond(to.Sub(later(from, m.started)))
	}
	c := chart{
		Times: []time.Time{first, first.Add(span / 2), end},
		Now:   rate(end.Add(-2*pollInterval), end), Total: m.traffic.sum(first, end),
	}
	var peak float64
	for x := range chartBars {
		start := first.Add(time.Duration(x) * width)
		if r := rate(start, earlier(start.Add(width), end)); r.Checks > 0 {
			c.Bars, peak = append(c.Bars, bar{X: x, Start: start, Rate: r}), max(peak, r.Checks)
		}
	}
	c.Top = axisTop(peak)
	c.Half = c.Top / 2
	for i := range c.Bars {
		b := &c.Bars[i]
		b.Admitted, b.Denied = percentOf(b.Rate.Admitted(), c.Top), percentOf(b.Rate.Denied, c.Top)
	}
	return c
}

// axisTop returns a round number, at least peak, whose half is round too.
func axisTop(peak float64) float64 {
	unit := math.Pow(10, math.Floor(math.Log10(max(1, peak))))
	for _, step := range []float64{1, 1.6, 2, 3, 4, 6, 8} {
		if step*unit >= peak {
			return step * unit
		}
	}
	return 10 * unit
}
