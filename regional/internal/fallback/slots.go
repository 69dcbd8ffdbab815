package fallback

import (
	"context"
	"crypto/rand"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/model/outage"
	"github.com/weirhq/weir/quota"
)

const (
	// tellSlotsAfter is short because a Release waits for it, and no debt makes up for a slot too many.
	tellSlotsAfter = 5 * time.Millisecond
	// releaseWait bounds the time that a silent neighbour adds to a Release.
	releaseWait = 100 * time.Millisecond
)

// slotChange is a take or a release that the other nodes have yet to hear of.
type slotChange struct {
	untold
	// told is called once they have answered or failed.
	told func()
}

// Hold counts a holder's slot on all nodes for one lease from now, even if the limit is full.
func (l *Limits) Hold(limit *quota.Limit, holder string) {
	l.slotsMu.Lock()
	defer l.slotsMu.Unlock()
	last, _ := l.releases.last(slot{limit.Key, holder})
	take := outage.Charge{Key: limit.Key, Capacity: limit.Capacity, Window: limit.Window, Slot: &outage.Slot{Holder: holder, LastRelease: last.id}}
	l.applySlotLocked(take)
	l.queueSlot(take, func() {})
}

// Knows reports whether memory has counted any slot of a limit within the last lease, and whether the holder has one.
func (l *Limits) Knows(key, holder string) (limit, held bool) {
	whole, inWhole := l.config.Store.HasMember(key+wholeSuffix, holder)
	part, inPart := l.config.Store.HasMember(key, holder)
	return whole || part, inWhole || inPart
}

// Release frees a holder's slot on all nodes. It waits for them, since the caller's next check may reach any.
func (l *Limits) Release(ctx context.Context, key, holder string) {
	ctx, told := context.WithTimeout(ctx, releaseWait)
	defer told()
	release := outage.Charge{Key: key, Slot: &outage.Slot{Holder: holder, Released: true, LastRelease: rand.Text()}}
	l.slotsMu.Lock()
	l.applySlotLocked(release)
	l.queueSlot(release, told)
	l.slotsMu.Unlock()
	<-ctx.Done()
}

func (l *Limits) applySlot(c outage.Charge) {
	l.slotsMu.Lock()
	defer l.slotsMu.Unlock()
	l.applySlotLocked(c)
}

func (l *Limits) applySlotLocked(c outage.Charge) {
	s := slot{c.Key, c.Slot.Holder}
	switch {
	case c.Slot.Released:
		l.releases.add(s, c.Slot.LastRelease)
		for _, key := range []string{c.Key + wholeSuffix, c.Key} {
			_ = l.config.Store.Give(context.Background(), key, s.holder) // memory does not fail
		}
	case !l.releases.overtook(s, c.Slot.LastRelease, c.Age):
		l.config.Store.Charge(Entry(limitOf(c), 1, s.holder), c.Age)
	}
}

func (l *Limits) queueSlot(c outage.Charge, told func()) {
	if len(l.config.Self.Nodes()) < 2 || !l.config.Peers().KeepWholeSlots() {
		told()
		return
	}
	l.untoldSlots.Update(func(open map[string][]slotChange) {
		open[c.Key] = append(open[c.Key], slotChange{untold{c, time.Now()}, told})
	})
}

// tellSlots keeps the changes of a limit in order, and drops none: a lost release would deny an honest caller.
func (l *Limits) tellSlots(collected map[string][]slotChange) {
	var all []untold
	for _, changes := range collected {
		for _, c := range changes {
			all = append(all, c.untold)
			defer c.told()
		}
	}
	for message := range slices.Chunk(all, outage.MaxCharges) {
		l.send(message)
	}
}
