package main

import (
	"fmt"
	"sync/atomic"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

const newRegionPolicies = `policies: [{ id: hour, key: customer, limit: 100/hour, onStoreFailure: local }]`

// In each wave, new customers take turns. They stay within the limit, so every denial is wrong.
const (
	waveCustomers = 8
	waveChecks    = 60
	waveInFlight  = 6
)

// playNewRegion adds a second region, and sends checks to both while its share is small.
func playNewRegion(t *lab.Trial, f *lab.Flags) {
	weir := f.Weir()
	selects := f.Only()
	f.Parse()

	near := lab.Regions(1)
	near.RoundTrips = nil
	row := t.Table("round trip", "new share at the start (%)|%.0f", "at the end (%)|%.0f", "checks|%d", "wrong denials|%d", "p99 (ms)|%.0f")
	for _, r := range []newRegion{{"none", near}, {"100 ms", lab.Regions(1)}} {
		if selects(r.roundTrip) {
			t.Run(r.roundTrip, func(t *lab.Trial) { r.play(t, *weir, row) })
		}
	}
}

// newRegion is a cluster of one region, which gets a second.
type newRegion struct {
	roundTrip string
	layout    lab.Layout
}

func (r newRegion) play(t *lab.Trial, weir string, row lab.Table) {
	r.layout.Policies = newRegionPolicies
	r.layout.Env = []string{"WEIR_REPORT_INTERVAL=15s"} // shortens the waits below
	c := lab.Start(t, weir, managed(r.layout))
	share := func(region int) float64 { return 100 * c.Shares()["hour"][lab.RegionName(region)] }

	wave := func(kind string) {
		before := share(1)
		var answers [][]chaos.Answer
		t.Run(kind, func(t *lab.Trial) {
			saturate(t)
			answers = sendWave(t, c.Clients(), kind)
		})

		v := count(answers...)
		row(r.roundTrip, before, share(1), v.Checks, v.Checks-v.Allowed, v.Took(99))
		boundNoneRefused(t, fmt.Sprintf("round trip %s, share %.0f %%", r.roundTrip, before), kind, answers)
	}

	t.Await("the first region's share", func() bool { return share(0) > 0 })
	c.AddRegions(lab.RegionName(1))
	c.AwaitReady()
	wave("early")

	t.Await("the new region's share", func() bool { return share(1) > 0 })
	wave("late")
}

// sendWave sends each customer's checks to the regions in turn.
func sendWave(t *lab.Trial, regions [][]chaos.Node, kind string) [][]chaos.Answer {
	answers := make([][]chaos.Answer, waveCustomers)
	for customer := range answers {
		answers[customer] = make([]chaos.Answer, waveChecks)
		request := &weirv1.CheckRequest{Attributes: map[string]string{"customer": fmt.Sprint(kind, "-", customer)}}

		var sent atomic.Int64
		next := func() int { return int(sent.Add(1)) - 1 }
		t.Each(waveInFlight, func(int) {
			for i := next(); i < waveChecks; i = next() {
				answers[customer][i], _ = checkIn(t.Ctx, regions, i%len(regions), i/len(regions), request)
			}
		})
	}
	return answers
}
