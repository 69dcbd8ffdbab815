package regional_test

import (
	"iter"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// setup is what an oracle draws apart from its traffic.
type setup struct {
	// store replaces the shipped scripts.
	store     func(testing.TB) regional.Store
	onFailure string
	// homes leaves out everything that keeps a bucket divided.
	homes, divided, noOverdraft bool
	// deadlines holds those that a check chooses from; 0 is none.
	deadlines []time.Duration
	// largeCosts go up to the capacity.
	largeCosts bool
}

func divided(store func(testing.TB) regional.Store) setup {
	return setup{store: store, onFailure: quota.Closed, deadlines: []time.Duration{0}}
}

func drawSetup(seed uint64, homes bool) setup {
	r := rand.New(rand.NewPCG(seed, 3))
	s := setup{homes: homes, onFailure: pick(r, quota.Local, quota.Open), largeCosts: r.IntN(2) == 0}
	s.deadlines = pick(r, []time.Duration{0}, []time.Duration{hurried}, []time.Duration{0, hurried, 150 * time.Millisecond})
	switch {
	case homes:
		s.noOverdraft = r.IntN(4) == 0
	case r.IntN(2) == 0:
		s.onFailure = quota.Closed
	default:
		s.divided = true
	}
	return s
}

func (s setup) overdraws() bool { return s.homes && !s.noOverdraft }

func (s setup) configure(w *following, p *quota.Policy) {
	w.keepDivided(s.divided)
	p.OnStoreFailure = s.onFailure
	if s.homes {
		p.Enforcement, p.SubBuckets = "", 0
	}
	if s.noOverdraft {
		p.Overdraft = new(false)
	}
}

// eachSetup plays schedules in memory, on the scripts with homes, and on the scripts without.
func eachSetup(t *testing.T, standard int, play func(t *testing.T, seed uint64, s setup)) {
	t.Helper()
	run := func(name string, count int, draw func(seed uint64) setup) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range seeds(count) {
				play(t, seed, draw(seed))
			}
		})
	}
	run("memory", standard, func(uint64) setup { return divided(inMemory) })
	run("homes", standard, func(seed uint64) setup { return drawSetup(seed, true) })
	run("divided", standard/5, func(seed uint64) setup { return drawSetup(seed, false) })
}

// seeds yields those of a test's schedules, from WEIR_FIRST_SCHEDULE or 0.
func seeds(standard int) iter.Seq[uint64] {
	first, _ := strconv.ParseUint(os.Getenv("WEIR_FIRST_SCHEDULE"), 10, 64)
	return func(yield func(uint64) bool) {
		for i := range uint64(schedules(standard)) {
			if !yield(first + i) {
				return
			}
		}
	}
}

// conservation compares the tokens in all copies at rest with a central bucket that saw the same admissions.
// Only refill may go missing, so a bucket that hardly refills must be exact.
type conservation struct {
	refill  float64
	missing float64
	since   time.Time
}

func (c *conservation) holds(copies, central float64) bool {
	wasted := max(0, c.missing) + time.Since(c.since).Seconds()*c.refill
	c.missing, c.since = central-copies, time.Now()
	return c.missing <= wasted+0.01 && c.missing >= -c.refill-0.01 // parts refill while tokens travel, for at most a second
}
