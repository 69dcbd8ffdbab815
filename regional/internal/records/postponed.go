package records

import (
	"container/list"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/internal/model/take"
	"github.com/weirhq/weir/quota"
)

// chargesArrive is how long a held return waits for charges that other nodes still hold, before it is cut down to the known usage.
const chargesArrive = 15 * time.Second

// Postponed holds the corrections that no store has taken. They cannot join a held record: the caller may repeat
// one on another node, and only the store's marker shows that. Until then they count for admission, and hold exports back.
type Postponed struct {
	base

	holder *Holder
	apply  func(ctx context.Context, region string, c quota.Correction) (quota.Corrected, error)
	tell   func(key string, units int64) (await func(context.Context))

	mu       sync.Mutex
	waiting  list.List // of *postponed, in the order of arrival
	byMarker map[string]*list.Element
	serving  bool
	// saved says that the ledger's client keeps them across a stop.
	saved bool
}

// postponed is a correction, and what its replays have shown.
type postponed struct {
	*report.Correction
	// doubted is the time of the first call that may have applied it, and reached is since when its store answers.
	doubted, reached time.Time
}

// CanWait reports whether a correction that has failed with this error can be repeated later.
func CanWait(c *report.Correction, err error) bool {
	return errors.Is(err, quota.ErrNotApplied) || (len(c.Markers) > 0 && !errors.Is(err, take.ErrRejected))
}

// Hold takes over a correction that has failed. It reports whether the node had it already, or has no room.
func (p *Postponed) Hold(ctx context.Context, c *report.Correction, failure error) (repeated, ok bool) {
	c.Held = time.Now()
	c.MayBeApplied = !errors.Is(failure, quota.ErrNotApplied)
	exceeds := c.Overflow == quota.OverflowAsNeeded && c.Units > max(0, p.holder.Left(&c.Account))
	c.Overflows = c.Rest != nil && (c.Overflow == quota.OverflowAll || exceeds)
	for _, one := range []*quota.Correction{&c.Correction, c.Rest} {
		if one != nil && len(one.Markers) == 0 { // a replay can time out as well
			one.Markers = []string{quota.RequestEntry(one.Account.Key, rand.Text()).Key + "#adjusted"}
		}
	}
	if p.Count() >= p.bounds.held {
		p.lose(ctx, c, report.MemoryFull)
		return false, false
	}
	await, added := p.add(c)
	if added {
		await(ctx) // the caller's next check may reach any node
	}
	return !added, true
}

func (p *Postponed) add(c *report.Correction) (awaitTold func(context.Context), added bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, marker := range c.Markers {
		if p.byMarker[marker] != nil {
			return nil, false
		}
	}
	entry := &postponed{Correction: c}
	if c.MayBeApplied {
		entry.doubted = c.Held
	}
	p.byMarker[c.Markers[0]] = p.waiting.PushBack(entry)
	if !p.serving {
		p.serving = true
		p.work.Go(p.serve)
	}
	return p.countLocked(c, c.Units), true
}

func (p *Postponed) remove(c *report.Correction) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting.Remove(p.byMarker[c.Markers[0]])
	delete(p.byMarker, c.Markers[0])
	p.countLocked(c, -c.Units)
}

func (p *Postponed) countLocked(c *report.Correction, units int64) (awaitTold func(context.Context)) {
	p.ledger.NoteHeld()
	return p.tell(c.CountedIn(), p.holder.unapplied.add(c.CountedIn(), units))
}

// Units returns the sum of a record's corrections that the region's nodes hold.
func (p *Postponed) Units(key string) int64 {
	here, elsewhere := p.holder.unapplied.units(key)
	return here + elsewhere
}

// Hear takes the sum that another node holds.
func (p *Postponed) Hear(key, node string, units int64) { p.holder.unapplied.hear(key, node, units) }

// Count returns how many corrections this node holds.
func (p *Postponed) Count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.waiting.Len()
}

// each visits the corrections in order, under the lock.
func (p *Postponed) each(visit func(*postponed)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for e := p.waiting.Front(); e != nil; e = e.Next() {
		c, _ := e.Value.(*postponed)
		visit(c)
	}
}

func (p *Postponed) all() (all []*report.Correction) {
	p.each(func(c *postponed) { all = append(all, c.Correction) })
	return all
}

func (p *Postponed) oldest() (oldest time.Time) {
	p.each(func(c *postponed) { oldest = earliest(oldest, c.Held) })
	return oldest
}

// Resume takes over what an earlier process has saved, and has the ledger's client save what is held from now on.
func (p *Postponed) Resume(keep func(held func() []*report.Correction) (saved []*report.Correction)) {
	p.saved = true
	for _, c := range keep(p.all) {
		p.add(c)
	}
}

// serve replays until nothing is held, and once more when the node stops.
func (p *Postponed) serve() {
	toldAt := time.Now()
	for more := true; more; {
		running := p.work.Sleep(replayDelay)
		background.Run(p.replayAll)
		p.mu.Lock()
		if time.Since(toldAt) >= retellEvery {
			toldAt = time.Now()
			for key, units := range p.holder.unapplied.allHere() {
				p.tell(key, units)
			}
		}
		more = running && p.waiting.Len() > 0
		p.serving = more
		p.mu.Unlock()
	}
}

// replayAll works for a limited time, on records in random order, so that one silent store cannot starve the others.
func (p *Postponed) replayAll() {
	byRecord := map[string][]*postponed{}
	p.each(func(c *postponed) { byRecord[c.Account.Key] = append(byRecord[c.Account.Key], c) })
	ctx, cancel := context.WithTimeout(context.Background(), drainTime)
	defer cancel()
	var workers errgroup.Group
	workers.SetLimit(maxRecordUpdates)
	for _, corrections := range byRecord {
		workers.Go(func() error {
			defer background.Recover()
			for _, c := range corrections {
				if ctx.Err() != nil || !p.replay(ctx, c) {
					break
				}
			}
			return nil
		})
	}
	_ = workers.Wait()
}

// replay reports whether the node is done with a correction.
func (p *Postponed) replay(ctx context.Context, c *postponed) bool {
	final, expires := c.Account.Expires()
	if (expires && time.Now().After(final)) || ageOf(c.doubted) > quota.CorrectionMemory {
		p.lose(ctx, c.Correction, report.RedisError)
		p.remove(c.Correction)
		return true
	}
	// A look for the marker changes nothing, so its timeout leaves no doubt.
	result, err := p.apply(ctx, c.AppliedIn, quota.Correction{Account: c.Account, Markers: c.Markers})
	if err != nil {
		c.reached = time.Time{}
		return false
	}
	if !result.Repeated {
		result, err = p.applyAfterCharges(context.WithoutCancel(ctx), c)
	}
	if err != nil && CanWait(c.Correction, err) {
		return false
	}
	if err != nil {
		p.lose(ctx, c.Correction, report.RedisError)
	} else if next := c.Next(result); next != nil {
		p.add(next)
	}
	p.recent.backdate(c.Held)
	p.queues.syncs.add(job{Usage: quota.Usage{Account: c.Account}, urgent: true, created: c.Held})
	p.remove(c.Correction)
	return true
}

func (p *Postponed) applyAfterCharges(ctx context.Context, c *postponed) (quota.Corrected, error) {
	if h, held := p.holder.held.get(c.Account.Key); held && c.AppliedIn == p.self.Region {
		p.holder.release(ctx, &h)
	}
	began := time.Now()
	c.reached = earliest(c.reached, began)
	correction := c.Correction.Correction
	correction.Wanted.Uncut = ageOf(c.reached) < chargesArrive
	result, err := p.apply(ctx, c.AppliedIn, correction)
	if err != nil && !errors.Is(err, quota.ErrNotApplied) {
		c.doubted = earliest(c.doubted, began)
	}
	return result, err
}

func (p *Postponed) lose(ctx context.Context, c *report.Correction, cause report.Cause) {
	p.metrics.Dropped.WithLabelValues("replay").Inc()
	p.ledger.NoteLoss(cause, c.Held)
	p.warnings.Warn(ctx, "cannot apply or keep a Settle or Refund; the bill may lack it", "cause", cause, "meter", c.Account.Meter, "customer", c.Account.Customer, "units", c.Units)
}

func (p *Postponed) closed() {
	if n := p.Count(); n > 0 && !p.saved {
		p.metrics.Dropped.WithLabelValues("replay").Add(float64(n))
		slog.Error("corrections of quotas are lost: Redis did not answer before this node stopped", "region", p.self.Region, "corrections", n)
	}
}
