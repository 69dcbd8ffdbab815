package homes

import (
	"context"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/model/home"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/tokens/parts"
	"github.com/weirhq/weir/regional/internal/tokens/round"
)

// admitGather is how long a check that has its tokens waits for the others of its round,
// so that one script counts them all.
const admitGather = time.Millisecond

// admissions has the batch of each bucket that checks can still join.
type admissions struct {
	mu   sync.Mutex
	open map[parts.Bucket]*admission
}

// admission is a batch of checks for one home.Admit step.
// The fields are final when done is closed.
type admission struct {
	costs []float64
	done  chan struct{}
	level parts.Level
	err   error
}

// join adds a cost to its bucket's batch. The check at index 0 must close the batch.
func (all *admissions) join(b parts.Bucket, cost float64) (a *admission, index int) {
	all.mu.Lock()
	defer all.mu.Unlock()

	if all.open == nil {
		all.open = map[parts.Bucket]*admission{}
	}
	a = all.open[b]
	if a == nil {
		a = &admission{done: make(chan struct{})}
		all.open[b] = a
	}

	a.costs = append(a.costs, cost)
	return a, len(a.costs) - 1
}

func (all *admissions) close(b parts.Bucket) {
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.open, b)
}

// admit counts a borrowed cost in the estimate, and completes the check's verdict. It denies the check
// if overdrafts have used up the estimate while it waited.
func (k *Keeper) admit(c *cluster.Placed, cost float64, v *Verdict) {
	a, i := k.admissions.join(parts.BucketOf(c), cost)
	if i == 0 {
		k.runAdmission(parts.BucketOf(c), a)
	}
	<-a.done

	own := &a.level
	if a.err == nil && i > own.Admitted && cost <= own.Total { // a larger cost has stopped the batch
		k.admit(c, cost, v)
		return
	}
	if a.err == nil && i >= own.Admitted {
		v.Remaining = own.Total
		v.Borrowed = round.Borrowed{Exhausted: true}
		k.giveBack(*c, cost)
		return
	}

	// The check has its tokens, so it also passes if the store has failed.
	v.Outcome = Admitted
	v.Remaining -= cost
	switch {
	case own.Role == home.Home:
		v.Remaining = own.Left
	case own.Estimate.Known:
		v.Remaining = own.Total
		k.parts.RebalanceIfLow(c, cost, 0, own.Total)
	}
}

func (k *Keeper) runAdmission(b parts.Bucket, a *admission) {
	defer close(a.done)

	time.Sleep(admitGather)
	k.admissions.close(b)

	a.level, a.err = k.step(context.Background(), b, func(v *home.Visit) {
		v.Step = home.Admit
		v.Costs = a.costs
	})
}
