package main

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirhq/weir/chaos"
)

func TestGreedyCustomersAreHeldToTheBound(t *testing.T) {
	admit := func(s ...schedule) [][]chaos.Answer {
		var answers []chaos.Answer
		for _, c := range slices.Concat(s...) {
			at := time.Unix(0, 0).Add(c.at)
			answers = append(answers, chaos.Answer{Sent: at, Done: at, Cost: 1, Allowed: true})
		}
		return [][]chaos.Answer{answers}
	}
	burst := func(at time.Duration, checks int) schedule { return series(0, at, checks, 0) }
	for name, c := range map[string]struct {
		inOne, inAll [][]chaos.Answer
		broken       bool
	}{
		"at the bounds":               {admit(burst(0, 21)), admit(burst(0, 61), burst(time.Minute, 60)), false},
		"one more in one region":      {admit(burst(0, 22)), admit(burst(0, 1)), true},
		"one more in all regions":     {admit(burst(0, 1)), admit(burst(0, 62)), true},
		"a debt recurs while unpaid":  {admit(burst(0, 1)), admit(burst(0, 60), burst(30*time.Second, 60)), true},
		"the rate exceeds the refill": {admit(burst(0, 1)), admit(series(0, 0, 700, 900*time.Millisecond)), true},
	} {
		_, err := moment{regions: 3}.judgeGreedy(c.inOne, c.inAll)
		assert.Equal(t, c.broken, err != nil, "%s: %v", name, err)
	}
}
