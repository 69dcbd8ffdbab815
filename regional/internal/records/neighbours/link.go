// Package neighbours keeps the known.Sums of all nodes in step, and knows which nodes answer.
//
// A node tells each change of its sums to every other node, since the customer's next check can reach
// any of them. A caller waits only for the nodes of its own region, and not for those that are behind.
// A message is never repeated. Instead, all sums are told again every 10 s, and each second to a
// node that is new or behind. A new process also asks for them; see greet.go.
//
// Usage that no copy has yet is not told, but asked for; see [Link.Recall].
package neighbours

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/observe"
	"github.com/weirhq/weir/regional/internal/records/known"
)

const (
	// callTimeout ends a call that nobody waits for any longer.
	callTimeout = 2 * time.Second
	retellEvery = known.ToldFor / 3
)

// Peers reaches the other nodes.
type Peers interface {
	// Holders lists the live nodes of all regions.
	Holders() []string
	Holder(node string) outage.Holder
	Charge(ctx context.Context, node string, charges []outage.Charge) error
}

// Config holds the dependencies of a Link.
type Config struct {
	Self    *cluster.Self
	Work    *background.Group
	Metrics *observe.Metrics
	Peers   Peers
	Sums    *known.Sums
	// CopiesAnswer reports whether other nodes can learn this one's charges from a copy.
	CopiesAnswer func() bool
	// Changed is called with the key of each sum that changes.
	Changed func(key string)
}

// Link is one node's link to the others. It has a goroutine only while some node holds something.
type Link struct {
	cfg Config
	// newUntil is when all nodes have told this process their sums. It counts from the first use.
	newUntil func() time.Time
	greeted  sync.Once

	mu sync.Mutex
	// next collects the sums of the next message, or is nil.
	next     *message
	standing map[string]standing
	serving  bool
}

// standing is what another node has of this one's sums.
type standing uint8

const (
	unmet   standing = iota // it may lack some, but has missed no message
	current                 // it has all
	behind                  // it has failed a call, or was late
)

// New returns an idle link.
func New(c Config) *Link {
	return &Link{
		cfg:      c,
		standing: map[string]standing{},
		newUntil: sync.OnceValue(func() time.Time { return time.Now().Add(retellEvery) }),
	}
}

// Holders returns the other nodes of this region that are not behind.
func (l *Link) Holders() []string {
	return slices.DeleteFunc(l.cfg.Self.Neighbours(), func(node string) bool { return !l.CanCall(node) })
}

// CanCall reports whether a node of any region is live, and not behind.
func (l *Link) CanCall(node string) bool {
	return l.standingOf(node) != behind && slices.Contains(l.cfg.Peers.Holders(), node)
}

// Call makes one call to a holder. After a timeout, the node counts as behind.
func (l *Link) Call(ctx context.Context, node string, timeout time.Duration, call func(context.Context, outage.Holder) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	err := call(ctx, l.cfg.Peers.Holder(node))
	if err != nil && ctx.Err() != nil {
		l.setStanding(node, behind)
		l.startServing()
	}
	return err
}

// Hear takes the sums of other nodes.
func (l *Link) Hear(sums ...outage.Sum) {
	for _, sum := range sums {
		l.cfg.Sums.Hear(sum)
		l.cfg.Changed(sum.Key)
	}
	if len(sums) > 0 {
		l.startServing()
	}
}

func (l *Link) standingOf(node string) standing {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.standing[node]
}

func (l *Link) setStanding(node string, s standing) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.standing[node] = s
}
