package console

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/weirhq/weir/quota"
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
	// Requests describes the attributes of each kind of simulated request.
	Requests []string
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
	// Overdrafts counts those that a region admitted because it could not borrow in time.
	Overdrafts int64
	// Stopped names the regions that had no node or no Redis.
	Stopped []string
	Took    time.Duration
	// DeniedBy counts the denied checks by policy id.
	DeniedBy map[string]int64
}

type playgroundView struct {
	PlaygroundState
	// Row is nil when the user has deleted the policy.
	Row *policyRow
	// Deniers are the policies that denied checks of the last burst.
	Deniers []denier
}

type denier struct {
	ID     string
	Denied int64
	// Policy is nil when the user has deleted it.
	Policy *quota.Policy
}

func (pg *overviewPage) playgroundView(policies *catalogue) *playgroundView {
	if pg.playground == nil {
		return nil
	}
	v := &playgroundView{PlaygroundState: pg.playground.State()}
	if p := policies.Policy(v.Policy); p != nil {
		v.Row = new(pg.cluster.policyRow(p))
	}
	if v.Burst != nil {
		for _, id := range slices.Sorted(maps.Keys(v.Burst.DeniedBy)) {
			v.Deniers = append(v.Deniers, denier{id, v.Burst.DeniedBy[id], policies.Policy(id)})
		}
	}
	return v
}

func (pg *overviewPage) play(ctx context.Context, w http.ResponseWriter, r *request) (err error) {
	switch action, target, _ := strings.Cut(r.PostForm.Get("do"), " "); action {
	case "route":
		err = pg.playground.MoveTraffic(target)
	case "burst":
		err = pg.playground.SendBurst(ctx)
	case "start-node", "stop-node":
		err = pg.playground.SetNode(target, action == "start-node")
	case "start-redis", "stop-redis":
		err = pg.playground.SetRedis(target, action == "start-redis")
	default:
		err = invalid("do: unknown action; use the buttons on the overview")
	}
	if err == nil {
		redirect(w, link("", "range", liveRanges[0].Name))
	}
	return err
}
