package main

import (
	"context"
	"maps"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/weirhq/weir/bench/internal/lab"
	"github.com/weirhq/weir/chaos"
	weirv1 "github.com/weirhq/weir/gen/weir/v1"
)

const (
	// roamingRate is the checks a second of each roaming customer.
	roamingRate = 8
	// roamingTime is how long they play. It holds one stray, or a move and the minute that follows.
	roamingTime = 100 * time.Second
	// movers is the number of customers for each one who moves. That is a move each 5 minutes.
	movers = int(5 * time.Minute / roamingTime)
)

// roaming is steady customers in the first region, who sometimes call another.
type roaming struct{ strays, moves bool }

func (r roaming) play(t *lab.Trial, regions [][]chaos.Node, line string) []customer {
	random, began := rand.New(rand.NewPCG(1, 2)), time.Now()
	routes := make(map[string]route)
	count := load / roamingRate / movers * movers
	for i := range count {
		var way route
		if r.strays {
			way.strayAt = began.Add(firstBurst + time.Duration(random.Int64N(int64(roamingTime-2*firstBurst))))
		}
		if r.moves && i%movers == 0 {
			way.moveAt = began.Add(firstBurst + time.Duration(random.Int64N(int64(roamingTime-time.Minute-2*firstBurst))))
		}
		routes[strconv.Itoa(i)] = way
	}
	c := crowd{Count: count, Rounds: roamingRate * int(roamingTime.Seconds()), Every: time.Second / roamingRate, Burst: 1, Regions: one}
	customers := c.play(t, [][]chaos.Node{{&router{regions: regions, routes: maps.Clone(routes)}}}, line)
	for i := range customers {
		customers[i].rerouted = routes[strconv.Itoa(i)] != route{}
	}
	return customers
}

// route says when a customer calls the third region once, and when they move to the second. A zero time is never.
type route struct{ strayAt, moveAt time.Time }

// router sends each check to the region that its customer calls at the time.
type router struct {
	regions [][]chaos.Node
	mu      sync.Mutex
	routes  map[string]route
}

func (r *router) Check(ctx context.Context, request *weirv1.CheckRequest) (*weirv1.CheckResponse, error) {
	nodes := r.regions[r.region(request.GetAttributes()["customer"])]
	return nodes[rand.IntN(len(nodes))].Check(ctx, request)
}

func (r *router) region(customer string) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	way := r.routes[customer]
	due := func(t time.Time) bool { return !t.IsZero() && time.Now().After(t) }
	switch {
	case due(way.strayAt):
		r.routes[customer] = route{moveAt: way.moveAt}
		return 2
	case due(way.moveAt):
		return 1
	}
	return 0
}
