package main

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// fleetCallers are the customers of one load, behind a balancer that picks nodes at random.
type fleetCallers struct {
	*fleet
	load     fleetLoad
	prefix   string // of the customers' names
	regions  [][]chaos.Node
	balancer *rand.Rand

	mu                  sync.Mutex
	admitted            map[string]int64 // by customer
	checks, failureMode int
}

func newFleetCallers(f *fleet, l fleetLoad) *fleetCallers {
	return &fleetCallers{
		fleet: f, load: l, prefix: l.name + " #", regions: f.Clients(),
		balancer: rand.New(rand.NewPCG(3, 4)), admitted: map[string]int64{},
	}
}

func ownRegion(customer int) int  { return customer % 3 }
func nextRegion(customer int) int { return ownRegion(customer + 1) }

func (c *fleetCallers) perSecond() int { return c.load.customers * c.load.perCustomer }

func (c *fleetCallers) sendFor(d time.Duration) {
	c.send(int(d.Seconds()*float64(c.perSecond())), ownRegion)
}

// send lets the customers check in turn. They stay far below their limits, so a denial is a failure.
func (c *fleetCallers) send(checks int, regionOf func(customer int) int) {
	nodes := make([]int, checks)
	for i := range nodes {
		nodes[i] = c.balancer.IntN(c.size)
	}

	c.Send(lab.AtRate(checks, c.perSecond()), func(i int) {
		customer := i % c.load.customers
		name := fmt.Sprint(c.prefix, customer)
		request := &weirv1.CheckRequest{Attributes: map[string]string{"plan": c.load.plan, "tenant": name}}

		response, err := c.regions[regionOf(customer)][nodes[i]].Check(c.Ctx, request)
		c.Must(err)
		c.Expect(response.GetAllowed(), "%s was denied: %v", name, response)
		c.record(name, response)
	})
}

func (c *fleetCallers) record(customer string, response *weirv1.CheckResponse) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.checks++
	c.admitted[customer]++
	if slices.ContainsFunc(response.GetDecisions(), func(d *weirv1.Decision) bool { return d.GetSource() == "failure-mode" }) {
		c.failureMode++
	}
}

// judgeBills counts the bills that stay wrong, even after a scan has had time to find lost jobs.
func (c *fleetCallers) judgeBills() int {
	const scanTime = 90 * time.Second

	compare := func() []string {
		billed := c.Bills(c.load.plan)
		maps.DeleteFunc(billed, func(customer string, _ int64) bool { return !strings.HasPrefix(customer, c.prefix) })
		return wrongBills(c.admitted, billed)
	}
	row := fmt.Sprintf("%s, %d nodes", c.load.name, c.size)

	wrong := compare()
	if len(wrong) > 0 {
		fmt.Fprintf(os.Stderr, "%s: the nodes' queues are empty, but %d bills are not exact yet\n", row, len(wrong))
		c.Poll(scanTime, func() bool {
			wrong = compare()
			return len(wrong) == 0
		})
	}

	c.Bound(len(wrong) == 0, row, "billed %s", strings.Join(wrong, "; "))
	return len(wrong)
}

// wrongBills describes each customer whose bill differs from their admitted checks.
func wrongBills(admitted, billed map[string]int64) (wrong []string) {
	customers := maps.Clone(admitted)
	maps.Copy(customers, billed)

	for _, customer := range slices.Sorted(maps.Keys(customers)) {
		if billed[customer] != admitted[customer] {
			wrong = append(wrong, fmt.Sprintf("%s: %d for %d", customer, billed[customer], admitted[customer]))
		}
	}
	return wrong
}
