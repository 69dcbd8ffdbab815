package regional_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/regional"
)

const greedyGap = 20 * time.Millisecond

// outagePlan is one schedule in which region a loses its Redis.
type outagePlan struct {
	regions, nodes int
	limit          chaos.Limit
	deadline       time.Duration
	failure        string
	length         time.Duration
	// bursts lets the greedy customer use all nodes at once.
	bursts bool
	// roams lets the greedy customer call all regions.
	roams bool
}

func drawOutage(r *rand.Rand) outagePlan {
	p := outagePlan{
		regions: pick(r, 1, 1, 3), nodes: pick(r, 2, 4, 8), deadline: pick(r, 0, hurried), bursts: r.IntN(3) == 0,
		failure: pick(r, "hangs", "refuses", "stutters"), length: pick(r, 2*time.Second, 10*time.Second, 25*time.Second),
		limit: pick(r, chaos.Limit{Capacity: 20, Refill: 1}, chaos.Limit{Capacity: 20, Refill: 10}, chaos.Limit{Capacity: 20, Window: 10 * time.Second}),
	}
	p.roams = p.regions > 1 && r.IntN(3) > 0
	if p.limit.Window > 0 && p.regions > 1 { // a log denies callers who cannot wait for its home, also while nothing fails
		p.deadline = 0
	}
	return p
}

func (p outagePlan) policy() string {
	if p.limit.Window > 0 {
		return localPolicy(fmt.Sprintf("algorithm: sliding-log, limit: %g, window: %s", p.limit.Capacity, p.limit.Window))
	}
	return localPolicy(fmt.Sprintf("capacity: %g, refillPerSecond: %g", p.limit.Capacity, p.limit.Refill))
}

// allowed is the most that docs/design/bounds.md lets the greedy customer get within a time. For a log that is at most its window.
func (p outagePlan) allowed(d time.Duration) float64 {
	limit, capacity := p.limit.Capacity+p.limit.Refill*(d+time.Second).Seconds(), p.limit.Capacity
	most := limit + 2*capacity
	if p.failure == "stutters" {
		most = 2 * limit
	}
	if p.roams { // the limit once more, the share of region a when the outage begins and ends, and overdrafts
		most = 2*limit + 2*capacity/3
		if p.limit.Window == 0 {
			most += 2 * capacity
		} else { // the home may be the one that is down, and then each region has the limit
			most = 3*limit + capacity
		}
	}
	if p.bursts {
		most += float64(p.nodes-1) * capacity
	} else { // any 100 ms of its checks are a small burst, in each region
		most += float64(p.regions) * float64(100*time.Millisecond/greedyGap)
	}
	if p.regions > 1 && !p.roams && p.limit.Window == 0 { // overdrafts against a home that was lost
		most += capacity
	}
	return most
}

// excess returns the most that admissions exceed the plan's bound by, in any stretch of time.
func (p outagePlan) excess(admitted []time.Time) (worst float64) {
	slices.SortFunc(admitted, time.Time.Compare)
	for i, first := range admitted {
		for n, last := range admitted[i:] {
			if d := last.Sub(first); p.limit.Window == 0 || d < p.limit.Window {
				worst = max(worst, float64(n+1)-p.allowed(d))
			}
		}
	}
	return worst
}

// outagePlay is the traffic of one plan.
type outagePlay struct {
	outagePlan
	w   *outages
	end time.Time
	all sync.WaitGroup

	mu             sync.Mutex
	honest, denied int
	greedy         []time.Time
}

func (o *outagePlay) anyNode(r *rand.Rand, region string) string {
	return region + strconv.Itoa(1+r.IntN(o.nodes))
}

// keepToTheLimit sends pages and single checks within three quarters of the limit, on one connection or on many.
func (o *outagePlay) keepToTheLimit(r *rand.Rand, name, region string) {
	own := chaos.NewCentral(chaos.Limit{Capacity: 0.75 * o.limit.Capacity, Refill: 0.75 * o.limit.Refill, Window: o.limit.Window})
	received := chaos.NewCentral(o.limit)
	node, sticks := o.anyNode(r, region), r.IntN(3) > 0
	for time.Now().Before(o.end) {
		for range pick(r, 1, 1, 15) {
			if !own.Take(time.Now(), 1) {
				break
			}
			if !sticks {
				node = o.anyNode(r, region)
			}
			o.send(node, name, func(a regional.Answer) {
				o.honest++
				switch {
				case a.Allowed:
					received.Charge(time.Now(), 1)
				case o.limit.Window > 0 && received.Left(time.Now()) < 1:
					// Late answers have moved an earlier page into this window, which is full.
				default:
					o.denied++
				}
			})
			time.Sleep(2 * time.Millisecond)
		}
		time.Sleep(time.Duration(r.ExpFloat64() * float64(2*time.Second)))
	}
}

// takeAll sends several times the limit to all nodes of region a, or of all regions.
func (o *outagePlay) takeAll(r *rand.Rand) {
	name := fmt.Sprint("greedy", r.Int()) // it chooses the home of a log
	for time.Now().Before(o.end) {
		checks := 1
		if o.bursts && r.IntN(200) == 0 {
			checks = 200
		}
		region := "a"
		if o.roams && checks == 1 {
			region = pick(r, o.w.names...)
		}
		for range checks {
			o.send(o.anyNode(r, region), name, func(a regional.Answer) {
				if a.Allowed {
					o.greedy = append(o.greedy, a.Time)
				}
			})
		}
		time.Sleep(greedyGap)
	}
}

func (o *outagePlay) send(node, subject string, count func(regional.Answer)) {
	o.all.Go(func() {
		a := o.w.at(node, regional.Request{Attributes: attributes{"k": subject}, Cost: 1}, o.deadline)
		o.mu.Lock()
		defer o.mu.Unlock()
		count(a)
	})
}

func playOutage(t *testing.T, seed uint64) (o *outagePlay) {
	t.Helper()
	plan := drawOutage(rand.New(rand.NewPCG(seed, 0)))
	withOutages(t, plan.regions, plan.nodes, plan.policy(), func(_ *testing.T, w *outages) {
		const calm = 5 * time.Second
		o = &outagePlay{outagePlan: plan, w: w, end: time.Now().Add(calm + plan.length + calm)}
		for i := range uint64(6) {
			o.all.Go(func() {
				r := rand.New(rand.NewPCG(seed, 1+i))
				o.keepToTheLimit(r, fmt.Sprint("honest", i), pick(r, "a", pick(r, w.names...)))
			})
		}
		o.all.Go(func() { o.takeAll(rand.New(rand.NewPCG(seed, 9))) })
		time.Sleep(calm)
		redis := w.servers["a"]
		heal := map[string]func() func(){"hangs": redis.hang, "refuses": redis.Refuse, "stutters": func() func() { return stutter(redis.hang) }}[plan.failure]()
		time.Sleep(plan.length)
		heal()
		o.all.Wait()
	})
	return o
}

func TestNoScheduleOfRedisOutagesDeniesWronglyOrAdmitsBeyondTheBounds(t *testing.T) {
	t.Parallel()
	for seed := range seeds(100) {
		o := playOutage(t, seed)
		assert.Positive(t, o.honest)
		assert.Zero(t, o.denied, "seed %d: of %d checks within the limit: %+v", seed, o.honest, o.outagePlan)
		assert.Zero(t, o.excess(o.greedy), "seed %d: %+v", seed, o.outagePlan)
	}
}

func TestALogCountsFromTheTimeOfALateAdmission(t *testing.T) {
	t.Parallel()
	withOutages(t, 1, 2, localPolicy("algorithm: sliding-log, limit: 1, window: 10s"), func(t *testing.T, w *outages) {
		allowed := func() bool { return w.at("a1", regional.Request{Attributes: theKey, Cost: 1}, 0).Allowed }

		time.AfterFunc(30*time.Millisecond, w.servers["a"].hang())
		assert.True(t, allowed())

		time.Sleep(10*time.Second - 10*time.Millisecond)
		assert.False(t, allowed(), "the app would get two requests in one window")

		time.Sleep(20 * time.Millisecond)
		assert.True(t, allowed())
	})
}

func TestAPagePassesWhenRedisFailsDuringItsClaim(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{2, 8} {
		withOutages(t, 3, nodes, localPolicy("capacity: 20, refillPerSecond: 1"), func(t *testing.T, w *outages) {
			o := &outagePlay{w: w}
			for range 18 {
				o.send("a1", "acme", func(a regional.Answer) { assert.True(t, a.Allowed, "%d nodes", nodes) })
				time.Sleep(2 * time.Millisecond)
			}

			heal := w.servers["a"].Refuse()
			defer heal()
			o.all.Wait()
		})
	}
}
