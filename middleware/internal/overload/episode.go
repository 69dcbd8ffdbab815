package overload

import "time"

const (
	// roundSamples is the fewest latencies by which a limit is judged.
	roundSamples = 20
	// idleRounds is how many idle rounds in a row show spare capacity.
	idleRounds = 6
	// minPatience lets the requests of a short burst wait for their turn.
	minPatience = 500 * time.Millisecond
	// An episode ends after so many times its patience below its limit, or without a measurement.
	calmPatiences   = 10
	silentPatiences = 4
)

type phase int

const (
	// trying lowers the limit to see whether that helps.
	trying phase = iota
	// shedding holds a limit that has helped. Only this phase refuses requests.
	shedding
	// opening doubles the limit until no request waits, or the latency rises.
	opening
)

// episode is a time with a limit. The limit changes in rounds, by the latency of one route.
type episode struct {
	witness *route
	limit   int
	phase   phase
	// initialLoad is how many requests were in flight without a limit.
	initialLoad int
	// idle counts the latest rounds in a row at the usual latency, or below the limit.
	idle int
	// missed is the round since which cuts have not lowered the latency, or nil.
	missed *round

	roundBegan time.Time
	samples    []time.Duration
	// abandoned counts the requests of the round whose callers gave up.
	abandoned int

	lastFull   time.Time
	lastSample time.Time
}

type round struct {
	limit   int
	latency time.Duration
	// capped says that most callers timed out, in this round or since.
	capped bool
}

// lowestTrial is the limit at which cuts that do not help end. A timeout caps the latency, which
// hides that a long queue is getting shorter.
func (r *round) lowestTrial() int {
	if r.capped {
		return max(1, r.limit/10)
	}
	return max(1, r.limit/3)
}

// load counts the requests in flight.
type load struct {
	all int
	// delayed are those of the routes that miss their targets.
	delayed int
}

// newEpisode halves the load that the delayed requests met. A flood may have multiplied it since.
func newEpisode(now time.Time, t Turn, l load) *episode {
	r := t.route
	others := l.all - l.delayed
	met := max(minDelayed, l.delayed*min(r.slowdown.crowd, r.inFlight)/r.inFlight)

	return &episode{
		witness: r, limit: others + met/2, initialLoad: l.all,
		missed:     &round{limit: others + met, latency: now.Sub(t.began)},
		roundBegan: now, lastFull: now, lastSample: now,
	}
}

// patience is how long a request may wait.
func (e *episode) patience() time.Duration { return max(minPatience, e.witness.usual.target()) }

// record takes a request of the witness, and reports whether it completes the round.
func (e *episode) record(now time.Time, t Turn) (complete bool) {
	e.lastSample = now
	if t.began.Before(e.roundBegan) {
		return false
	}

	latency := now.Sub(t.began)
	select {
	case <-t.abandoned:
		// The wait used up part of the timeout. That must not look like a faster route.
		latency += t.waited
		e.abandoned++
	default:
	}
	e.samples = newest(append(e.samples, latency))

	// The fastest requests end first, so a short round would see only those.
	return len(e.samples) >= roundSamples && now.Sub(e.roundBegan) >= e.witness.usual.target()
}

// adjust sets the limit of the next round.
func (e *episode) adjust(now time.Time, l load) {
	latency := median(e.samples)
	if e.missed != nil && latency < e.missed.latency*3/4 {
		e.missed = nil
	}
	if e.missed != nil && e.abandoned > len(e.samples)/2 {
		e.missed.capped = true
	}

	switch usual := &e.witness.usual; {
	case latency <= usual.target():
		e.raise(latency)
	case l.all < min(e.limit, minDelayed):
		// So few requests are slow by chance.
	case e.missed == nil || e.limit > e.missed.lowestTrial():
		e.cut(latency, l)
	default:
		// The route takes this long even with a fraction of the load.
		usual.replace(e.samples)
		e.witness.trend = trend{}
		e.phase = opening
		e.limit = max(e.limit, e.initialLoad)
		e.raise(latency)
	}

	e.samples = nil
	e.abandoned = 0
	e.roundBegan = now
}

func (e *episode) raise(latency time.Duration) {
	usual := &e.witness.usual
	e.missed = nil
	reached := e.lastFull.After(e.roundBegan)
	e.idle++
	if reached && latency > usual.median+usual.median/4 {
		e.idle = 0
	}

	if e.idle >= idleRounds {
		e.phase = opening
	} else if e.phase == trying {
		e.phase = shedding
	}

	switch {
	case !reached:
	case e.phase == opening:
		e.limit *= 2
	case latency < usual.target()*4/5:
		e.limit += max(1, e.limit/8)
	}
}

func (e *episode) cut(latency time.Duration, l load) {
	e.limit = min(e.limit, l.all)
	if e.missed == nil {
		e.missed = &round{limit: e.limit, latency: latency}
	}
	e.idle = 0
	if e.phase == opening {
		e.phase = trying
	}

	queued := max(l.delayed, e.witness.inFlight)

	// A queue's delay is proportional to its length. Aim a little below the target.
	excess := min(0.5, 1-0.8*float64(e.witness.usual.target())/float64(latency))
	e.limit = max(1, e.limit-max(1, int(excess*float64(queued))))
}

// over reports whether the limit is no longer needed, or can no longer be judged.
func (e *episode) over(now time.Time) bool {
	silence := silentPatiences * e.patience()
	if e.witness.inFlight > 0 {
		silence *= calmPatiences
	}
	return now.Sub(e.lastFull) > calmPatiences*e.patience() || now.Sub(e.lastSample) > silence
}
