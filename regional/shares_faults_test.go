package regional_test

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/chaos"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional"
)

// troubled is a shift that meets faults. Its shares move as if no coordinator noticed them.
type troubled struct {
	*shift
	shares map[string]float64
	states quota.RegionList
	// gone are the regions that get no traffic and that no other reaches, and dropped those that gossip has given up.
	gone, dropped []string
	// apart are the regions that are cut off and go on serving, and down those whose Redis does not answer.
	apart, down []string
	// deaf are the nodes that hear of no move, and lists what each node has heard last.
	deaf  []string
	lists map[string]quota.RegionList

	// burst says that the customer has sent simultaneous checks to several regions.
	burst bool
	// estimatesDiffer says that sides may each have had a home, so that their last checks can overdraw.
	estimatesDiffer bool
	// rejoined is when the sides of the last partition have found each other at the latest.
	rejoined time.Time
	// sidesMayAdmit is what is left of the capacity that each partition may admit again.
	sidesMayAdmit float64
	// called are the regions that the customer has used. Only those can be their home.
	called []string
	known  incident
}

// troubledCapacity is that of the bucket before any edit.
const troubledCapacity = 100

// stages are the steps of a fault that follow its beginning. The last one ends it.
type stages []func()

func allBut(regions []string, others ...string) []string {
	return slices.DeleteFunc(slices.Clone(regions), func(region string) bool { return slices.Contains(others, region) })
}

// serving returns the regions that are active and not gone.
func (s *troubled) serving(except ...string) []string {
	return slices.DeleteFunc(allBut(s.names, slices.Concat(s.gone, except)...), func(region string) bool { return s.states[region].Retired() })
}

// callable returns the regions that get traffic. Late callers still reach one that drains.
func (s *troubled) callable() []string { return allBut(s.names, slices.Concat(s.gone, s.down)...) }

// spendSome asks for a part of what is left.
func (s *troubled) spendSome() {
	regions := s.callable()
	if len(regions) == 0 {
		return
	}
	if s.r.IntN(2) == 0 {
		regions = []string{pick(s.r, regions...)}
	}

	tokens := int(pick(s.r, 0.03, 0.2, 0.5, 0.8) * s.central.Left(time.Now()))
	atOnce := pick(s.r, 1, 6, s.capacity)
	divided := time.Now().Before(s.rejoined) || s.sideMayHaveHome()
	got := float64(s.spend(tokens, atOnce, pick(s.r, time.Millisecond, 100*time.Millisecond), regions...))

	s.known.turnover += got
	s.known.misattributed += got * s.unevenness(regions)
	if divided {
		s.admitsAgain(got)
	}
	s.called = append(s.called, regions...)
	if atOnce > 1 && len(regions) > 1 {
		s.burst = true
	}
	time.Sleep(2 * time.Second)
}

// unevenness returns the most share that must move to make equal the regions which one sender cannot reach.
func (s *troubled) unevenness(senders []string) (most float64) {
	for _, sender := range senders {
		unreached := s.names
		if !s.losesReports && s.lose == 0 && !slices.Contains(s.apart, sender) {
			unreached = slices.Concat(s.gone, s.apart, s.down)
		}
		unreached = slices.Compact(slices.Sorted(slices.Values(allBut(unreached, sender))))

		var mean, excess float64
		for _, region := range unreached {
			mean += s.shares[region] / float64(len(unreached))
		}
		for _, region := range unreached {
			excess += max(0, s.shares[region]-mean)
		}
		most = max(most, excess)
	}
	return most
}

// refundSome gives a part of the customer's spending back.
func (s *troubled) refundSome() {
	tokens := math.Floor(pick(s.r, 0.1, 0.5, 0.9) * s.spent())
	regions := s.callable()
	if tokens < 1 || len(regions) == 0 {
		return
	}

	region := pick(s.r, regions...)
	corrections, err := s.any(region).Adjust(context.Background(), regional.Adjustment{Attributes: theKey, Extra: -int64(tokens)})
	s.central.Charge(time.Now(), -tokens)
	s.known.unconfirmed += tokens
	for _, c := range corrections {
		s.known.unconfirmed += c.Extra
	}

	s.known.turnover += tokens
	s.known.refunded += tokens
	s.note(fmt.Sprintf("refund of %g in %s, error %v", tokens, region, err))
	time.Sleep(2 * time.Second)
}

// setLimit edits the policy. The customer keeps their tokens, up to the new capacity.
func (s *troubled) setLimit(capacity int, refillTime time.Duration) {
	left := min(s.central.Left(time.Now()), float64(capacity))
	limit := chaos.Limit{Capacity: float64(capacity), Refill: float64(capacity) / refillTime.Seconds()}
	s.central = chaos.NewCentral(limit)
	s.central.Charge(time.Now(), limit.Capacity-left)

	s.known.edited += math.Abs(float64(capacity - s.capacity))
	s.known.capacity = max(s.known.capacity, limit.Capacity)
	s.capacity = capacity

	policy := s.policy
	policy.Numbers = numbersOf(limit)
	s.setPolicy(policy)
}

func (s *troubled) edit() {
	s.setLimit(s.capacity+pick(s.r, -10, 0, 0, 10), pick(s.r, 20*time.Hour, 30*time.Hour))
	s.note(fmt.Sprintf("the capacity is %d", s.capacity))
}

// tell sends the shares and the list of regions to each node that hears, at a time of its own.
func (s *troubled) tell() {
	for _, r := range s.known.restarts {
		r.smallestShare = min(r.smallestShare, s.shares[r.region])
		r.largestShare = max(r.largestShare, s.shares[r.region])
	}

	list := quota.RegionList{}
	for _, region := range s.names {
		list[region] = cmp.Or(s.states[region], quota.RegionActive)
	}

	for _, region := range allBut(s.names, s.gone...) {
		for _, node := range s.nodes[region] {
			if slices.Contains(s.deaf, node.Node) {
				continue
			}
			s.lists[node.Node] = list
			own := map[string]float64{"p": s.shares[region]}
			time.AfterFunc(time.Duration(s.r.IntN(500))*time.Millisecond, func() {
				node.SetRegions(list)
				node.SetShares(own)
			})
		}
	}
	time.Sleep(time.Second)
}

// moveTo takes steps of 5 points towards the largest share that one region can have.
func (s *troubled) moveTo(busiest string) {
	regions := s.serving()
	var held float64 // a lost region may still have the rest
	for _, region := range regions {
		held += s.shares[region]
	}

	least := held / 2 / float64(len(regions))
	for range 2 + s.r.IntN(9) {
		var distance float64
		target := map[string]float64{}
		for _, region := range regions {
			target[region] = least
			if region == busiest {
				target[region] = held - least*float64(len(regions)-1)
			}
			distance += max(0, target[region]-s.shares[region])
		}
		if distance < 0.01 {
			break
		}

		s.known.moved += min(0.05, distance)
		if len(s.apart) > 0 {
			s.known.movedApart = true
		}
		for _, region := range regions {
			s.shares[region] += min(1, 0.05/distance) * (target[region] - s.shares[region])
		}
		s.tell()
	}
	s.note(fmt.Sprintf("%s has %.2f", busiest, s.shares[busiest]))
}

func (s *troubled) moveSomehow() { s.moveTo(pick(s.r, s.serving()...)) }

// vacate gives a region's share to the others at once.
func (s *troubled) vacate(region string) {
	others := s.serving(region)
	freed := s.shares[region]
	for _, other := range others {
		s.shares[other] += freed / float64(len(others))
	}
	s.shares[region] = 0
	s.known.moved += freed
	s.tell()
}

// meanwhile spends and moves in either order. A customer with corrections may also get a refund or another limit.
func (s *troubled) meanwhile(corrections bool) {
	if s.r.IntN(2) == 0 {
		s.moveSomehow()
	}
	s.spendSome()
	if corrections {
		pick(s.r, s.refundSome, s.edit, func() {})()
	}
	if s.r.IntN(2) == 0 {
		s.moveSomehow()
	}
}

// improvises allows a policy that is not closed to admit tokens that are out of its reach.
// A learned home may be out of reach with them.
func (s *troubled) improvises(tokens float64) {
	if s.policy.OnStoreFailure != quota.Closed {
		s.known.improvised += tokens
		s.known.homeAtRisk = s.policy.Enforcement != quota.Leased
	}
}

// spent is what the customer has got and not given back.
func (s *troubled) spent() float64 { return float64(s.capacity) - s.central.Left(time.Now()) }

// hadSides allows a side to admit again what the customer has spent so far, refunded or not.
// It may have overdrawn, or begun a home at its estimate.
func (s *troubled) hadSides() {
	s.sidesMayAdmit += float64(s.capacity)
	s.admitsAgain(min(float64(s.capacity), s.spent()+s.known.refunded))
	s.estimatesDiffer = s.policy.OnStoreFailure != quota.Closed
}

// admitsAgain allows one side to admit tokens that another has admitted, up to the capacity for each partition.
func (s *troubled) admitsAgain(tokens float64) {
	tokens = min(tokens, s.sidesMayAdmit)
	s.sidesMayAdmit -= tokens
	s.improvises(tokens)
}

// sideMayHaveHome reports whether a home can have outlasted a partition. It admits its next checks on its own.
func (s *troubled) sideMayHaveHome() bool {
	return !s.rejoined.IsZero() && slices.ContainsFunc(s.names, s.mayBeHome)
}

// mayBeHome reports whether the bucket can have learned a home in a region.
func (s *troubled) mayBeHome(region string) bool {
	return s.policy.Enforcement != quota.Leased && slices.Contains(s.called, region)
}

// restarts notes that a region starts from a full part.
func (s *troubled) restarts(region string) *restart {
	r := &restart{region: region, smallestShare: s.shares[region], largestShare: s.shares[region]}
	s.known.restarts = append(s.known.restarts, r)
	return r
}

// departs notes that a region takes its part along. If it was the home, each other starts from its old estimate.
func (s *troubled) departs(region string) {
	s.known.departures++
	if s.burst {
		s.known.afterBurst++
	}
	if s.mayBeHome(region) {
		s.improvises(float64((len(s.names) - 1) * s.capacity))
	}
}

// rewire cuts the links of the regions that are gone or apart, and hides those that are dropped.
func (s *troubled) rewire() {
	linksOf := func(regions []string) (links []string) {
		for _, region := range regions {
			for _, other := range allBut(s.names, region) {
				links = append(links, region+other, other+region)
			}
		}
		return links
	}

	s.cut(linksOf(slices.Concat(s.gone, s.apart))...)
	s.hide(linksOf(s.dropped)...)
}

func (s *troubled) loseCoordinators(region string) stages {
	deaf := pick(s.r, []string{region + "1"}, []string{region + "1", region + "2"})
	s.deaf = append(s.deaf, deaf...)
	s.moveSomehow()

	return stages{func() {
		s.deaf = allBut(s.deaf, deaf...)
		s.tell()
	}}
}

func (s *troubled) loseRedis(region string) stages {
	began := time.Now()
	part := s.shares[region] * s.central.Left(began)
	hangs := s.r.IntN(2) == 1
	heal := map[bool]func() func(){false: s.redis[region].Refuse, true: s.redis[region].Hang}[hangs]()
	s.down = append(s.down, region)
	s.improvises(float64(s.capacity)) // nodes lend from their memory, and nothing is written back
	time.Sleep(pick(s.r, 0, 3*time.Second))

	return stages{func() {
		heal()
		s.down = allBut(s.down, region)
		if hangs && time.Since(began) > 10*time.Second { // nobody awaits what it lends now
			s.known.stranded += part
		}
	}}
}

func (s *troubled) emptyRedis(region string) stages {
	restart := s.restarts(region)
	if s.mayBeHome(region) {
		s.improvises(float64(s.capacity))
		if s.policy.OnStoreFailure != quota.Closed { // the other regions thaw only what they froze for its claim
			restart.homeBalance = s.central.Left(time.Now())
		}
	}
	s.redis[region].LoseKeys()
	return nil
}

func (s *troubled) loseReports(string) stages {
	s.change(func() { s.losesReports = true })
	return stages{func() { s.change(func() { s.losesReports = false }) }}
}

func (s *troubled) loseMessages(string) stages {
	s.change(func() { s.lose = 0.15 })
	before := s.known.turnover

	return stages{func() {
		s.change(func() { s.lose = 0 })
		s.improvises(s.known.turnover - before)
	}}
}

func (s *troubled) partition(region string) stages {
	began := time.Now()
	s.apart = append(s.apart, region)
	s.rewire()
	time.Sleep(pick(s.r, 0, 5*time.Second))

	return stages{func() {
		s.apart = allBut(s.apart, region)
		s.rewire()
		s.rejoined = time.Now().Add(30 * time.Second)
		s.hadSides()
		if time.Since(began) > time.Minute {
			s.restarts(region)
		}
	}}
}

func (s *troubled) loseRegion(region string) stages {
	s.departs(region)
	s.gone = append(s.gone, region)
	s.rewire()
	time.Sleep(pick(s.r, 0, 5*time.Second))

	giveUp := func() {
		time.Sleep(5 * time.Second)
		s.dropped = append(s.dropped, region)
		s.rewire()
		time.Sleep(time.Minute)
		s.vacate(region)
		s.hadSides()
		s.note(region + " has no share")
	}
	comeBack := func() {
		s.note(region + " is back")
		s.restarts(region)
		s.gone = allBut(s.gone, region)
		s.dropped = allBut(s.dropped, region)
		s.rewire()
		s.tell()
	}
	return stages{giveUp, pick(s.r, comeBack, func() { s.remove(region) })}
}

func (s *troubled) remove(region string) {
	s.note(region + " is removed")
	s.states[region] = quota.RegionRemoved
	s.tell()

	s.gone = append(s.gone, region)
	s.dropped = append(s.dropped, region)
	s.rewire()
}

func (s *troubled) drain(region string) stages {
	s.departs(region)
	s.states[region] = quota.RegionDraining
	s.vacate(region)

	resume := func() {
		s.note(region + " resumes")
		s.restarts(region)
		delete(s.states, region)
		s.tell()
	}
	return stages{pick(s.r, resume, func() { s.remove(region) }, func() { s.note(region + " stays drained") })}
}

// deploy replaces a region's nodes, one after the other.
func (s *troubled) deploy(region string) stages {
	for i, old := range s.nodes[region] {
		s.replaceNode(region, i)
		s.member(region, i).SetRegions(s.lists[old.Node]) // from its snapshot
		s.tell()
	}
	return nil
}

// flood has another customer send far beyond their limit to one region.
func (s *troubled) flood(region string) stages {
	var flooding sync.WaitGroup
	for i := range 2 * s.capacity {
		flooding.Go(func() {
			time.Sleep(time.Duration(i) * 5 * time.Millisecond)
			_, _ = s.any(region).Check(context.Background(), regional.Request{Attributes: attributes{"k": "flood"}, Cost: 1})
		})
	}
	return stages{flooding.Wait}
}

// faultsOfShares are the faults of all other oracles. Some need a second region that serves.
var faultsOfShares = map[string]func(*troubled, string) stages{
	"lost coordinators": (*troubled).loseCoordinators,
	"Redis outage":      (*troubled).loseRedis,
	"emptied Redis":     (*troubled).emptyRedis,
	"lost reports":      (*troubled).loseReports,
	"lost messages":     (*troubled).loseMessages,
	"partition":         (*troubled).partition,
	"lost region":       (*troubled).loseRegion,
	"drain":             (*troubled).drain,
	"deploy":            (*troubled).deploy,
	"flood":             (*troubled).flood,
}

// suffer plays faults. Each begins before or after those under way take their next stage.
func (s *troubled) suffer(faults []string, corrections bool) {
	var underWay []stages
	for len(faults)+len(underWay) > 0 {
		if len(faults) > 0 && (len(underWay) == 0 || s.r.IntN(4) > 0) {
			underWay = append(underWay, s.begin(faults[0]))
			faults = faults[1:]
		} else {
			next := s.r.IntN(len(underWay))
			underWay[next][0]()
			underWay[next] = underWay[next][1:]
			s.note("a fault has ended or gone on")
		}

		underWay = slices.DeleteFunc(underWay, func(rest stages) bool { return len(rest) == 0 })
		if len(underWay) == 1 || (len(underWay) > 1 && s.r.IntN(2) == 0) {
			s.meanwhile(corrections)
		}
	}
}

// begin starts a fault in a region whose Redis answers, if another region is left to serve.
func (s *troubled) begin(fault string) stages {
	regions := s.serving(s.down...)
	if len(regions) == 0 || len(s.serving()) < 2 {
		return nil
	}

	region := pick(s.r, regions...)
	s.note(fault + " in " + region)
	return faultsOfShares[fault](s, region)
}

// lastBurst is how many checks takeTheRest sends at once.
const lastBurst = 12

// takeTheRest takes all that any region gives.
func (s *troubled) takeTheRest() {
	s.cost = 1
	for range 2 { // a correction can follow the last report
		for _, region := range s.serving() {
			time.Sleep(time.Second)
			for got := 1; got > 0; {
				got = s.spend(lastBurst, lastBurst, time.Second, region)
			}
		}
	}
}

// takeOverdraftsLast is takeTheRest, and returns what only overdrafts have admitted.
// They are a debt, and come on top of the bound.
func (s *troubled) takeOverdraftsLast() (overdrawn float64) {
	policy := s.policy
	policy.Overdraft = new(false)
	s.setPolicy(policy)
	s.takeTheRest()
	before := s.spent()

	policy.Overdraft = nil
	s.setPolicy(policy)
	s.takeTheRest()
	return s.spent() - before
}

// playTrouble returns the tokens that a customer did not get, and what an operator knows.
func playTrouble(t *testing.T, seed uint64, corrections bool, faults ...string) (lost float64, known incident, log string) {
	t.Helper()
	r := rand.New(rand.NewPCG(seed, 7))

	followOn(t, 2+r.IntN(3), seed, nil, func(w *following) {
		s := &troubled{
			shift:  &shift{following: w, r: r, capacity: troubledCapacity, cost: pick(r, 1, 1, 4)},
			shares: map[string]float64{},
			states: quota.RegionList{},
			lists:  map[string]quota.RegionList{},
		}
		s.central = chaos.NewCentral(chaos.Limit{Capacity: float64(s.capacity)})
		w.policy = quota.Policy{OnStoreFailure: pick(r, quota.Local, quota.Closed), Enforcement: pick(r, "", "", "", quota.Leased)}
		s.setLimit(s.capacity, 24*time.Hour)
		w.mixLeases(seed / 2)
		w.setRoundTrip(time.Duration(2+r.IntN(150)) * time.Millisecond)
		for _, region := range w.names {
			s.shares[region] = 1 / float64(len(w.names))
		}
		s.tell()
		s.moveSomehow()

		older := r.IntN(5) == 0
		s.note(fmt.Sprintf("seed %d, %s %s, cost %d, values of 0.9.0: %t", seed, w.policy.OnStoreFailure, w.policy.Enforcement, s.cost, older))
		w.noStoredShares.Store(older)
		if older || r.IntN(3) > 0 {
			s.spendSome()
		}
		w.noStoredShares.Store(false)

		s.known = incident{capacity: float64(s.capacity), olderValues: older, several: len(faults) > 1}
		s.suffer(faults, corrections)
		time.Sleep(time.Duration(5+2*nodesPerRegion*len(w.names)) * time.Second) // the nodes repair a bucket in turn
		s.moveSomehow()
		if s.sideMayHaveHome() {
			s.admitsAgain(lastBurst)
		}
		if s.estimatesDiffer {
			s.improvises(min(float64(s.capacity), s.takeOverdraftsLast()))
		} else {
			s.takeTheRest()
		}

		lost = math.Trunc(s.central.Left(time.Now())) // nobody can spend less than a token
		known = s.known
		known.carried = w.lostInTransit()
		log = fmt.Sprintf("%s\n%+v", strings.Join(s.log, "\n"), known)
	})
	return lost, known, log
}

// accuracy counts the mixed schedules. Half of their bounds allow a whole bucket, so those alone would miss a general decline.
type accuracy struct{ played, accurate atomic.Int64 }

func (a *accuracy) note(lost float64) {
	a.played.Add(1)
	if math.Abs(lost) <= troubledCapacity/20 {
		a.accurate.Add(1)
	}
}

// check asserts that 73 % end within a twentieth of the capacity. The order of goroutines decides some schedules,
// so it allows two standard deviations: 65 of 100 must, or 5 of 10.
func (a *accuracy) check(t *testing.T) {
	t.Helper()
	const usual = 0.73
	played := float64(a.played.Load())
	least := usual*played - 2*math.Sqrt(played*usual*(1-usual))

	t.Logf("%d of %g mixed schedules ended within a twentieth of the capacity", a.accurate.Load(), played)
	assert.GreaterOrEqual(t, float64(a.accurate.Load()), least)
}

// Even seeds play one fault, which the nodes must repair. Odd ones add up to two more, refunds and edits.
func TestNoScheduleOfSharesAndFaultsChangesACustomersTotal(t *testing.T) {
	t.Parallel()
	names := slices.Sorted(maps.Keys(faultsOfShares))
	var ofMixed accuracy
	t.Cleanup(func() { ofMixed.check(t) })

	for i, name := range names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var least, most float64
			for seed := range seeds(20) {
				faults := []string{name}
				mixed := seed%2 == 1
				if mixed {
					r := rand.New(rand.NewPCG(seed, uint64(8+i)))
					for range pick(r, 0, 1, 1, 2, 2) {
						faults = slices.Insert(faults, r.IntN(len(faults)+1), pick(r, names...))
					}
				}

				lost, known, log := playTrouble(t, seed, mixed, faults...)
				mayLose, mayGain := known.bound()
				assert.LessOrEqual(t, lost, mayLose, log)
				assert.LessOrEqual(t, -lost, mayGain, log)
				if mixed {
					ofMixed.note(lost)
				}

				least = min(least, lost)
				most = max(most, lost)
			}
			t.Logf("customers gained up to %.0f tokens, and lost up to %.0f", math.Abs(least), most)
		})
	}
}

// Each of these schedules needs a term of the bound that few others do.
func TestRareSchedulesOfSharesAndFaults(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		seed   uint64
		faults []string
	}{
		"the share of an emptied home falls before the next check": {405846467, []string{"emptied Redis"}},
		"a customer calls both sides before they rejoin":           {379876519, []string{"partition", "lost coordinators", "deploy"}},
		"the home of a side outlasts the partition":                {568116016, []string{"partition"}},
		"a refund shortens the repairs of unequal regions":         {278636545, []string{"lost reports"}},
	} {
		t.Run(name, func(t *testing.T) {
			lost, known, log := playTrouble(t, c.seed, c.seed%2 == 1, c.faults...)
			mayLose, mayGain := known.bound()

			assert.LessOrEqual(t, lost, mayLose, log)
			assert.LessOrEqual(t, -lost, mayGain, log)
		})
	}
}
