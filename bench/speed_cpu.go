package main

import (
	"slices"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
)

// The speed of a shared machine drifts from second to second, so the servers take many short turns.
const (
	cpuRounds    = 40
	cpuRoundTime = 200 * time.Millisecond
)

// maxSlowdown against a release leaves room for the noise of a run.
const maxSlowdown = 1.1

// meteredServer adds up a server's checks, and the CPU time that they took.
type meteredServer struct {
	server
	pids, redisPIDs        []int
	answered               float64
	ownMicros, redisMicros float64
	// load, unless nil, replaces the usual callers of a round. It returns the number of checks.
	load func(t *lab.Trial, length time.Duration) int
}

func metered(redisPID int, servers ...server) (all []*meteredServer) {
	for _, s := range servers {
		all = append(all, &meteredServer{server: s, pids: []int{s.pid}, redisPIDs: []int{redisPID}})
	}
	return all
}

// release is another version of Weir to compare with. Its binary is empty if there is none.
type release struct{ name, binary string }

// playOrder groups each row with its released twin, if it has one.
func playOrder(others, current, released []*meteredServer) (turns [][]*meteredServer) {
	for _, s := range others {
		turns = append(turns, []*meteredServer{s})
	}

	for i, s := range current {
		twins := []*meteredServer{s}
		if released != nil {
			twins = append(twins, released[i])
		}
		turns = append(turns, twins)
	}
	return turns
}

// playRounds lets twins take turns to be first. No row plays twice in succession, which would spare it a cold start.
func playRounds(t *lab.Trial, turns [][]*meteredServer, rounds int, length time.Duration) {
	for range rounds {
		for _, twins := range turns {
			for _, s := range twins {
				t.Run(s.name, func(t *lab.Trial) { s.playRound(t, length) })
			}
			slices.Reverse(twins)
		}
	}
}

func (s *meteredServer) playRound(t *lab.Trial, length time.Duration) {
	own := cpuMicros(t, s.pids...)
	redis := cpuMicros(t, s.redisPIDs...)

	if s.load != nil {
		s.answered += float64(s.load(t, length))
	} else {
		s.answered += float64(s.checks * len(keepBusy(t, length, s.call)))
	}

	s.ownMicros += cpuMicros(t, s.pids...) - own
	s.redisMicros += cpuMicros(t, s.redisPIDs...) - redis
}

// own, redis and total return microseconds per check.
func (s *meteredServer) own() float64   { return s.ownMicros / s.answered }
func (s *meteredServer) redis() float64 { return s.redisMicros / s.answered }
func (s *meteredServer) total() float64 { return s.own() + s.redis() }

func printCPU(t *lab.Trial, base *meteredServer, servers []*meteredServer) {
	row := t.Table("one limit", "server CPU (µs)|%.1f", "Redis CPU (µs)|%.1f", "checks per server CPU second (ratelimit = 1)|%.1f", "the same, Redis included|%.1f")
	for _, s := range servers {
		row(s.name, s.own(), s.redis(), base.own()/s.own(), base.total()/s.total())
	}
}

// cpuRun has the rows that took turns in one run. Without a release, released is empty.
type cpuRun struct {
	base              *meteredServer
	current, released []*meteredServer
}

type cpuRuns []cpuRun

// each returns a figure of every run.
func (runs cpuRuns) each(figure func(cpuRun) float64) []float64 {
	figures := make([]float64, len(runs))
	for i, r := range runs {
		figures[i] = figure(r)
	}
	return figures
}

// compareCPU fails the command if a row has become slower than in a release, by the median of the runs.
func compareCPU(t *lab.Trial, runs cpuRuns, release string) {
	row := t.Table("server", "server CPU ("+release+" = 1)|%.2f", "Redis CPU ("+release+" = 1)|%.2f", "both ("+release+" = 1)|%.2f")
	for i, s := range runs[0].current {
		ratio := func(micros func(*meteredServer) float64) float64 {
			return median(runs.each(func(r cpuRun) float64 { return micros(r.current[i]) / micros(r.released[i]) }))
		}
		own := ratio((*meteredServer).own)
		redis := ratio((*meteredServer).redis)

		row(s.name, own, redis, ratio((*meteredServer).total))
		t.Bound(own <= maxSlowdown, s.name, "the node needs %.2f times the CPU of %s", own, release)
		t.Bound(redis <= maxSlowdown, s.name, "Redis needs %.2f times the CPU that it needs for %s", redis, release)
	}
}
