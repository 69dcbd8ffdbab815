package regional_test

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// shift is one customer of a slow bucket in healthy regions, while half of the limit changes hands.
// Its oracle is a central bucket that sees only the admissions.
type shift struct {
	*following
	r        *rand.Rand
	capacity int
	cost     int
	central  *chaos.Central
	log      []string
}

// spend asks for some tokens, several checks at a time, and returns how many the customer got.
func (s *shift) spend(tokens, atOnce int, gap time.Duration, regions ...string) (got int) {
	for checks := tokens / s.cost; checks > 0; checks -= atOnce {
		allowed := make([]bool, min(atOnce, checks))
		var all sync.WaitGroup
		for i := range allowed {
			region := pick(s.r, regions...)
			all.Go(func() { allowed[i] = s.allows(region, int64(s.cost)) })
		}
		all.Wait()

		for _, ok := range allowed {
			if ok {
				got += s.cost
				s.central.Charge(time.Now(), float64(s.cost))
			}
		}
		time.Sleep(gap)
	}

	s.note(fmt.Sprintf("%d of %d in %v, %d every %s", got, tokens, regions, atOnce, gap))
	return got
}

func (s *shift) spendSomehow(fraction float64) {
	regions := pick(s.r, s.names, s.names[:1], s.names[1:2], s.names[len(s.names)-1:])
	gap := pick(s.r, time.Millisecond, 100*time.Millisecond)
	s.spend(int(fraction*float64(s.capacity)), pick(s.r, 1, 6, s.capacity), gap, regions...)
}

// spendTheRest takes all that any region gives.
func (s *shift) spendTheRest() {
	s.spendSomehow(s.central.Left(time.Now())/float64(s.capacity) + 0.1)

	s.cost = 1
	for _, region := range s.names {
		time.Sleep(time.Second)
		for got := 1; got > 0; {
			got = s.spend(3, 3, time.Second, region)
		}
	}
}

// move hands 50 points from the first region to the second, in the steps of a coordinator.
// Each node hears of a step at a time of its own.
func (s *shift) move(shares []float64) {
	busy := s.r.IntN(2) == 0
	for range 10 {
		shares[0] -= 0.05
		shares[1] += 0.05
		for i, region := range s.names {
			for _, node := range s.nodes[region] {
				own := map[string]float64{"p": shares[i]}
				time.AfterFunc(time.Duration(s.r.IntN(500))*time.Millisecond, func() { node.SetShares(own) })
			}
		}

		if busy {
			s.spendSomehow(pick(s.r, 0, 0.02, 0.02, 0.1))
		}
		time.Sleep(6 * time.Second)
	}
	s.note("moved")
}

func (s *shift) note(event string) {
	s.log = append(s.log, fmt.Sprintf("%s: central %.1f, stored %s", event, s.central.Left(time.Now()), s.stored()))
}

// storedCopy is a region's copy as it was last written. A number that it lacks is 0.
type storedCopy struct {
	tokens, estimate, unreported, share float64
	role                                string
}

func (s *shift) storedIn(region string) storedCopy {
	number := func(word string) float64 {
		n, _ := strconv.ParseFloat(word, 64) // a home has a dash for its estimate
		return n
	}

	value, _ := s.redis[region].Data.Get(s.key())
	value, share, _ := strings.Cut(value, " s=")
	words := append(strings.Fields(value), "", "", "", "", "")
	return storedCopy{number(words[0]), number(words[2]), number(words[3]), number(share) / 1e9, words[4]}
}

func (s *shift) stored() (values []string) {
	for _, region := range slices.Sorted(maps.Keys(s.redis)) {
		c := s.storedIn(region)
		values = append(values, fmt.Sprintf("(%.1f of %.1f+%.1f %s %.2f)", c.tokens, c.estimate, c.unreported, c.role, c.share))
	}
	return values
}

// playShift returns the tokens that the customer did not get, as a fraction of the capacity.
// olderUntil says until when the stores write the values of 0.9.0: "start", "move" or "end".
func playShift(t *testing.T, seed uint64, olderUntil string) (lost float64, log string) {
	t.Helper()
	r := rand.New(rand.NewPCG(seed, 5))
	shares := pick(r, []float64{0.75, 0.25}, []float64{4. / 6, 1. / 6, 1. / 6}, []float64{0.6, 0.1, 0.3}, []float64{0.625, 0.125, 0.125, 0.125})
	store := pick[func(testing.TB) regional.Store](r, nil, nil, nil, inMemory)

	followOn(t, len(shares), seed, store, func(w *following) {
		s := &shift{following: w, r: r, capacity: pick(r, 100, 300), cost: pick(r, 1, 1, 4)}
		limit := chaos.Limit{Capacity: float64(s.capacity), Refill: float64(s.capacity) / 86400}
		s.central = chaos.NewCentral(limit)

		policy := quota.Policy{Numbers: numbersOf(limit), OnStoreFailure: pick(r, quota.Local, quota.Closed)}
		policy.Enforcement = pick(r, "", "", "", quota.Leased)
		w.mixLeases(seed)
		w.setPolicy(policy)
		w.setRoundTrip(time.Duration(2+r.IntN(150)) * time.Millisecond)
		w.share(shares...)
		time.Sleep(3 * time.Second) // until heartbeats have shown that all links work
		s.note(fmt.Sprintf("seed %d, %s %s, cost %d, in memory %t", seed, policy.OnStoreFailure, policy.Enforcement, s.cost, store != nil))

		w.noStoredShares.Store(olderUntil != "start")
		for range 1 + r.IntN(2) {
			s.spendSomehow(r.Float64() * s.central.Left(time.Now()) / limit.Capacity)
			time.Sleep(pick(r, time.Second, 10*time.Second))
		}

		w.noStoredShares.Store(olderUntil == "end")
		s.move(slices.Clone(shares))
		s.spendTheRest()

		lost = math.Trunc(s.central.Left(time.Now())) / limit.Capacity // nobody can spend less than a token
		log = strings.Join(s.log, "\n")
	})
	return lost, log
}

func TestNoScheduleOfSharesChangesACustomersTotal(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		olderUntil string
		maxGain    float64
	}{
		"current": {"start", 0.05},
		// Values without a share start from their estimate, which can be a tenth too high.
		"upgraded": {"move", 0.1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var least, most float64
			for seed := range seeds(50) {
				lost, log := playShift(t, seed, c.olderUntil)
				assert.LessOrEqual(t, lost, 0.05, log)
				assert.LessOrEqual(t, -lost, c.maxGain, log)
				least = min(least, lost)
				most = max(most, lost)
			}
			t.Logf("customers gained up to %.1f %% of the capacity, and lost up to %.1f %%", -100*least, 100*most)
		})
	}
}

// An older value is first read while a shift passes through 50/50.
func TestAnEvenShareMayHaveMoved(t *testing.T) {
	lost, log := playShift(t, 135, "move")
	assert.LessOrEqual(t, lost, 0.05, log)
}

// An older part holds all tokens, and slightly more than its estimate.
func TestAPartThatHoldsEverythingShowsNoDebt(t *testing.T) {
	lost, log := playShift(t, 257, "move")
	assert.InDelta(t, 0, lost, 0.05, log)
}

// A burst joins a round that borrows ahead, and the rest of all parts arrives before the estimate counts the burst.
func TestABurstThatJoinsABackgroundRoundLeavesTheBucketEven(t *testing.T) {
	for range 3 { // the order of the goroutines varies
		lost, log := playShift(t, 227, "start")
		assert.InDelta(t, 0, lost, 0.05, log)
	}
}

func TestTheOracleNoticesTokensThatDoNotFollowTheirShare(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		if lost, _ := playShift(t, seed, "end"); lost > 0.2 {
			return
		}
	}
	t.Error("no customer lost a fifth of the capacity")
}

// A region has just been added. Each customer sends 60 checks of 100/hour to all regions, six at a time.
func TestNoScheduleInASmallRegionDeniesWithinTheLimit(t *testing.T) {
	t.Parallel()
	for seed := range seeds(100) {
		followOn(t, 2+int(seed%3/2), seed, nil, func(w *following) {
			r := rand.New(rand.NewPCG(seed, 6))
			small := pick(r, 0, 0.05, 0.05, 0.1, 0.5/float64(len(w.names)))
			large := (1 - small) / float64(len(w.names)-1)
			w.setPolicy(quota.Policy{OnStoreFailure: pick(r, quota.Local, quota.Closed), Numbers: numbersOf(chaos.Limit{Capacity: 100, Refill: 100. / 3600})})
			w.share(small, large, large)
			w.setRoundTrip(pick(r, time.Millisecond, 20*time.Millisecond, 100*time.Millisecond))
			w.overload(pick(r, time.Millisecond, 10*time.Millisecond, 30*time.Millisecond))

			answers := make([]chaos.Answer, 60)
			var callers sync.WaitGroup
			for own := range slices.Chunk(answers, 10) {
				r := rand.New(rand.NewPCG(r.Uint64(), 0))
				callers.Go(func() {
					for i := range own {
						time.Sleep(time.Duration(r.IntN(20)) * time.Millisecond)
						_, own[i] = w.check(pick(r, w.names...), 1, 0)
					}
				})
			}
			callers.Wait()
			assert.Equal(t, 60, passed(answers), "seed %d: %s, share %g, one way %s, lag %s", seed, w.policy.OnStoreFailure, small, w.oneWay, w.lag)
		})
	}
}
