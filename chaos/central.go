// Package chaos plays customers against real processes, and compares every answer with one
// ideal, central limiter.
//
// Nothing here shares code with the product: Central, Judge and Oracle know
// admissions, times and limits only.
//
// The scripts in this folder are the failure scenarios. The program in bench starts their servers
// and sends their load, and docs/chaos.md has the results.
package chaos

import "time"

// hair forgives the rounding of floating point.
const hair = 1e-6

// Limit is what one key of a policy may use.
type Limit struct {
	// Capacity of a bucket, or what a sliding log admits in a window.
	Capacity float64
	// Refill of a bucket in tokens per second.
	Refill float64
	// Window of a sliding log; 0 means a bucket.
	Window time.Duration
}

// Central is the ideal limiter for one key: one bucket or log, and no way to it.
type Central struct {
	limit Limit
	left  float64
	at    time.Time // when left was true
	log   []charge  // what a sliding log still counts, oldest first
}

type charge struct {
	at   time.Time
	cost float64
}

// NewCentral returns a limiter of which nothing is used.
func NewCentral(l Limit) *Central { return &Central{limit: l, left: l.Capacity} }

// Left says what may be used. Times never run backwards, here and below.
func (c *Central) Left(at time.Time) float64 {
	if c.limit.Window == 0 {
		if !c.at.IsZero() {
			c.left += at.Sub(c.at).Seconds() * c.limit.Refill
		}
		c.left, c.at = min(c.left, c.limit.Capacity), at
		return c.left
	}
	for len(c.log) > 0 && at.Sub(c.log[0].at) >= c.limit.Window {
		c.left += c.log[0].cost
		c.log = c.log[1:]
	}
	return c.left
}

// Take admits a request if its cost is there.
func (c *Central) Take(at time.Time, cost float64) bool {
	if c.Left(at) < cost-hair {
		return false
	}
	c.Charge(at, cost)
	return true
}

// Charge uses cost, whether it is there or not.
func (c *Central) Charge(at time.Time, cost float64) {
	c.Left(at)
	c.left -= cost
	if c.limit.Window > 0 {
		c.log = append(c.log, charge{at, cost})
	}
}
