package console

import (
	"context"
	"net/http"
	"strings"
	"time"
)

// Playground is the simulated cluster of weir dev.
type Playground interface {
	State() PlaygroundState
	// MoveTraffic takes one of PlaygroundState.Routes.
	MoveTraffic(route string) error
	SendBurst(ctx context.Context) error
	SetNode(region string, running bool) error
	SetRedis(region string, running bool) error
}

// PlaygroundState is the position of the controls.
type PlaygroundState struct {
	// Routes lists where the traffic can go, and Route is the one in use.
	Routes  []string
	Route   string
	Regions []PlaygroundRegion
	// Policy is the id of the policy that most of the traffic meets.
	Policy string
	// Burst is nil before the first.
	Burst *Burst
}

// PlaygroundRegion says which parts of a region are running.
type PlaygroundRegion struct {
	Name        string
	Node, Redis bool
}

// Burst is the outcome of a burst from one new customer.
type Burst struct {
	Sent, Admitted, Failed int64
	// Fallbacks counts the admitted checks that were decided without Redis.
	Fallbacks int64
	Took      time.Duration
}

type playgroundView struct {
	PlaygroundState
	// Row is nil when the user has deleted the policy.
	Row *policyRow
}

func (c *Console) playground(policies *catalogue) *playgroundView {
	if c.Playground == nil {
		return nil
	}
	v := &playgroundView{PlaygroundState: c.Playground.State()}
	if p := policies.Policy(v.Policy); p != nil {
		v.Row = new(c.policyRow(p))
	}
	return v
}

func (c *Console) play(ctx context.Context, w http.ResponseWriter, r *request) (err error) {
	switch action, target, _ := strings.Cut(r.PostForm.Get("do"), " "); action {
	case "route":
		err = c.Playground.MoveTraffic(target)
	case "burst":
		err = c.Playground.SendBurst(ctx)
	case "start-node", "stop-node":
		err = c.Playground.SetNode(target, action == "start-node")
	case "start-redis", "stop-redis":
		err = c.Playground.SetRedis(target, action == "start-redis")
	default:
		err = invalid("do: unknown action; use the buttons on the overview")
	}
	if err == nil {
		redirect(w, link("", "range", chartRanges[0].Name))
	}
	return err
}
