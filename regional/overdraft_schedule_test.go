package regional_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/chaos"
)

// wellBehaved sends bursts and steady checks for a time, and leaves a quarter of the bucket unused.
func (l *life) wellBehaved(own *chaos.Central, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		for range pick(l.r, 1, 1, 1, int(l.limit.Capacity)) {
			cost, region := 1+l.r.Int64N(1+int64(l.maxCost*l.limit.Capacity/2)), l.region
			if !own.Take(time.Now(), float64(cost)) {
				break
			}
			l.checks.Go(func() {
				_, a := l.check(region, cost, l.deadline)
				l.promise.do(func() { l.answers = append(l.answers, a) })
			})
			time.Sleep(2 * time.Millisecond)
		}
		time.Sleep(time.Duration(l.r.ExpFloat64() * float64(2*time.Second)))
	}
}

// hit causes an event in the customer's region, and returns the function that ends it.
func (l *life) hit() (heal func()) {
	here := l.region
	elsewhere := pick(l.r, slices.DeleteFunc(slices.Clone(l.names), func(region string) bool { return region == here })...)
	l.region = pick(l.r, here, elsewhere, elsewhere)
	switch l.r.IntN(5) {
	case 0:
		l.note("%s is cut off", here)
		l.cutOff(here)
	case 1:
		l.note("the link between %s and %s breaks", here, elsewhere)
		l.cut(here+elsewhere, elsewhere+here)
	case 2:
		l.note("%s drains", here)
		l.drain(here)
		return l.resume
	case 3:
		d := pick(l.r, 400*time.Millisecond, 1500*time.Millisecond)
		l.note("round trips take %s", d)
		l.setRoundTrip(d)
		return func() { l.setRoundTrip(100 * time.Millisecond) }
	}
	return func() { l.cut() }
}

// meetOutage plays a customer within their limit before, during and after an event.
func (l *life) meetOutage() {
	own := chaos.NewCentral(chaos.Limit{Capacity: 0.75 * l.limit.Capacity, Refill: 0.75 * l.limit.Refill})
	l.wellBehaved(own, pick(l.r, 0, 10*time.Second))
	heal := l.hit()
	l.note("checks in %s", l.region)
	l.wellBehaved(own, pick(l.r, 5*time.Second, 20*time.Second, 80*time.Second))
	heal()
	l.note("healed")
	l.wellBehaved(own, 10*time.Second)
	l.checks.Wait()
}

func TestADebtIsNotFetchedAgainWhileALinkTurnsSlow(t *testing.T) {
	t.Parallel()
	live(t, 235, func(l *life) {
		l.meetOutage()
		assert.Equal(t, len(l.answers), passed(l.answers))
	})
}

// A message that is lost with a large cost can still take a bucket's last tokens along, so one check in 10,000 may be denied.
func TestNoScheduleOfOutagesDeniesACustomerWithinTheLimit(t *testing.T) {
	t.Parallel()
	var checks, denied int
	for seed := range seeds(100) {
		live(t, seed, func(l *life) {
			l.meetOutage()
			checks, denied = checks+len(l.answers), denied+len(l.answers)-passed(l.answers)
			if i := slices.IndexFunc(l.answers, func(a chaos.Answer) bool { return !a.Allowed }); i >= 0 {
				a := l.answers[i]
				t.Logf("seed %d: %d of %d passed; cost %g denied at %s (%s); %v, deadline %s: %s", seed, chaos.Count(l.answers).Allowed, len(l.answers),
					a.Cost, a.Sent.Format("15:04:05.0"), a.Source, l.limit, l.deadline, strings.Join(l.log, "; "))
			}
		})
	}
	assert.LessOrEqual(t, denied, checks/10_000, "of %d checks", checks)
}
