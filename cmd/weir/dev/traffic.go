package dev

import (
	"context"
	"fmt"
	"math"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirhq/weir/coordinator/coordinatorkit"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/headers"
	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/quota"
)

const (
	// devPolicy limits the requests of plan pro.
	devPolicy = "api-pro"
	// stageTime is how long rotating traffic stays before it shifts.
	stageTime = time.Minute

	tickTime     = 100 * time.Millisecond
	drawsPerTick = 10
	// batchCustomers send one request per tick between them, so their daily limits last for hours.
	batchCustomers = 500

	burstClients, burstChecks = 6, 50
	// burstTime ends a burst early on a slow machine.
	burstTime = 5 * time.Second
)

// The simulated customers have ids that no guide adds to the directory, where the traffic would spend their quotas.
var trialCustomers = []string{"vandelay", "cyberdyne", "oscorp", "soylent", "tyrell", "wonka"}

// devRequests describes what sendTick sends.
var devRequests = []string{
	"plan=pro, customer", "plan=pro, customer, route=GET /search", "plan=trial, customer", "plan=batch, customer", "plan=free, apiKey",
	"apiKey, of the example customers",
}

// rotation is the route of rotating traffic. Each stage lists the regions that its ticks call in
// turn.
var rotation = [][]int{
	{0, 1, 0, 0, 1, 0, 2, 0, 1, 0}, // 60/30/10
	{2, 1, 2, 2, 1, 2, 0, 2, 1, 2}, // 10/30/60
	{1, 0, 1, 1, 0, 1, 2, 1, 0, 1}, // 30/60/10
}

// play sends the simulated traffic until ctx ends. Slow answers do not lower its rate.
func (p *playground) play(ctx context.Context) error {
	var inFlight errgroup.Group
	inFlight.SetLimit(burstClients)
	start := time.Now()
	background.Every(ctx, tickTime, func() {
		inFlight.TryGo(func() error {
			p.sendTick(ctx, time.Since(start))
			return nil
		})
	})
	return inFlight.Wait()
}

// sendTick sends the requests of one tick to one region.
func (p *playground) sendTick(ctx context.Context, elapsed time.Duration) {
	route := p.State().Route
	if route == routeOff {
		return
	}

	tick := int(elapsed / tickTime)
	region := slices.Index(devRegions, route)
	if route == routeRotate {
		stage := rotation[int(elapsed/stageTime)%len(rotation)]
		region = stage[tick%len(stage)]
	}

	random := rand.New(rand.NewPCG(uint64(tick), 1))
	requests := []map[string]string{{"plan": "batch", "customer": "batch-" + strconv.Itoa(random.IntN(batchCustomers))}}
	for range drawsPerTick {
		if attributes := simulatedRequest(random, elapsed); attributes != nil {
			requests = append(requests, attributes)
		}
	}

	for _, attributes := range requests {
		_, _ = p.check(ctx, region, attributes) // the console shows denials and outages
	}
}

// simulatedRequest draws the next request, or nil for a pause. Each percent is one request per second.
func simulatedRequest(random *rand.Rand, elapsed time.Duration) map[string]string {
	switch percent := random.Float64() * 100; {
	case percent < 10:
		// Each customer sends half as much as the one before, so the first runs out in under two minutes.
		return map[string]string{"plan": "trial", "customer": trialCustomers[bits.TrailingZeros32(random.Uint32())%len(trialCustomers)]}
	case percent < 14:
		return map[string]string{"plan": "free", "apiKey": headers.HashAPIKey("sk_demo")}
	case percent < 21:
		return map[string]string{"plan": "pro", "customer": "duff", "route": "GET /search"}
	case percent < 25:
		// The first example customer sends half of these.
		return map[string]string{"apiKey": keyOf(devCustomers[bits.TrailingZeros32(random.Uint32())%len(devCustomers)].id)}
	case percent < 64:
		return map[string]string{"plan": "pro", "customer": "customer-" + strconv.Itoa(random.IntN(20))}
	case percent < 86+14*math.Sin(2*math.Pi*elapsed.Minutes()):
		return map[string]string{"plan": "pro", "customer": "stark"} // waves, always above the limit
	}
	return nil
}

// check asks a region or, like a load balancer, the next one that is running.
func (p *playground) check(ctx context.Context, region int, attributes map[string]string) (*weirv1.CheckResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	regions := p.State().Regions
	for step := range regions {
		if i := (region + step) % len(regions); regions[i].Node {
			return p.regions[i].client.Check(ctx, &weirv1.CheckRequest{Attributes: attributes})
		}
	}
	return nil, fmt.Errorf("%w: all regions are stopped", quota.ErrUnavailable)
}

// SendBurst lets a new customer flood all regions at once.
func (p *playground) SendBurst(ctx context.Context) error {
	start := time.Now()
	attributes := map[string]string{"plan": "pro", "customer": "burst-" + start.UTC().Format("15:04:05.000")}
	burst := &coordinatorkit.Burst{DeniedBy: map[string]int64{}}
	for _, region := range p.State().Regions {
		if !region.Node || !region.Redis {
			burst.Stopped = append(burst.Stopped, region.Name)
		}
	}
	var counting sync.Mutex

	var clients sync.WaitGroup
	for client := range burstClients {
		clients.Go(func() {
			for i := 0; i < burstChecks && time.Since(start) < burstTime; i++ {
				a, err := p.check(ctx, client, attributes)
				counting.Lock()
				countAnswer(burst, a, err)
				counting.Unlock()
			}
		})
	}
	clients.Wait()

	burst.Took = time.Since(start)
	p.update(func(s *coordinatorkit.PlaygroundState) { s.Burst = burst })
	return ctx.Err()
}

func countAnswer(burst *coordinatorkit.Burst, a *weirv1.CheckResponse, err error) {
	burst.Sent++
	switch {
	case err != nil:
		burst.Failed++
	case a.GetAllowed():
		burst.Admitted++
		if decidedBy(a, quota.ByFailure) {
			burst.Fallbacks++
		} else if decidedBy(a, quota.ByOverdraft) {
			burst.Overdrafts++
		}
	default:
		for _, d := range a.GetDecisions() {
			if !d.GetAllowed() && !d.GetShadow() {
				burst.DeniedBy[d.GetPolicy()]++
			}
		}
	}
}

// decidedBy reports whether an enforced policy's decision has a source.
func decidedBy(a *weirv1.CheckResponse, source string) bool {
	return slices.ContainsFunc(a.GetDecisions(), func(d *weirv1.Decision) bool { return d.GetSource() == source && !d.GetShadow() })
}
