package quotas

import (
	"context"
	"crypto/rand"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

// customer has a quota of its own, and counts what it was admitted. It is one row of the table.
type customer struct {
	*cluster
	title, plan string
	key         string // the API key of a customer in the directory
	limit       int64
	admitted    atomic.Int64  // less refunds
	deadline    time.Duration // of each check

	// The bounds that the scenario allows: beyond the limit, and missing from the export.
	maxOverspend, maxUnbilled int64

	mu      sync.Mutex
	answers []answer
}

// patience is the deadline of a caller who waits for any answer.
const patience = 30 * time.Second

func (c *cluster) newCustomer(title string, limit int64, onStoreFailure string) *customer {
	u := &customer{cluster: c, title: title, plan: "plan-" + strconv.Itoa(len(c.customers)), limit: limit, deadline: patience}
	c.Must(c.apply(u.plan, limit, onStoreFailure))
	c.customers = append(c.customers, u)
	return u
}

func (u *customer) attributes() map[string]string {
	if u.key != "" {
		return map[string]string{"apiKey": u.key}
	}
	return map[string]string{"plan": u.plan, "tenant": "acme"}
}

func (u *customer) check(n lab.Node) *weirv1.CheckResponse {
	request := &weirv1.CheckRequest{Attributes: u.attributes()}
	send := func() (*weirv1.CheckResponse, bool, error) {
		ctx, cancel := context.WithTimeout(u.Ctx, u.deadline)
		defer cancel()
		began := time.Now()
		response, err := n.Check(ctx, request)
		u.record(n, began, response, err)
		return response, err != nil && time.Since(began) >= u.deadline*9/10, err
	}
	retries := 0
	if u.deadline < patience { // the machine can be slower than that, so the caller repeats with a request id
		request.RequestId, retries = rand.Text(), 5
	}
	response, late, err := send()
	for ; late && retries > 0; retries-- {
		u.Sleep(time.Second)
		response, late, err = send()
	}
	u.Must(err)
	return response
}

// send makes checks one after another, on the nodes in turn.
func (u *customer) send(checks int, nodes []lab.Node) {
	for i := range checks {
		u.check(nodes[i%len(nodes)])
	}
}

// exhaust runs one client per node until each is denied. A client retries three
// denials in a row by the failure mode or its deadline, and stops at five times the limit.
func (u *customer) exhaust(nodes []lab.Node) {
	u.Each(len(nodes), func(i int) {
		for retries := 3; u.admitted.Load() < 5*u.limit; {
			response := u.check(nodes[i])
			if response.GetAllowed() {
				retries = 3
				continue
			}
			retries--
			if retries < 0 || !worthARetry(response) {
				return
			}
			u.Sleep(time.Second)
		}
	})
}

func worthARetry(response *weirv1.CheckResponse) bool {
	return slices.ContainsFunc(response.GetDecisions(), func(d *weirv1.Decision) bool { return d.GetSource() == "failure-mode" || d.GetSource() == "deadline" })
}

// exported returns the usage that would be billed, over all periods.
func (u *customer) exported() int64 { return u.Exported(u.plan) }

// exhaustAll lets every customer use up their quota on all nodes.
func (c *cluster) exhaustAll() {
	for _, u := range c.customers {
		u.exhaust(c.Nodes)
	}
}
