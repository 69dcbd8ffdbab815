package records

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// Without its store, a node decides a local quota from what is left. It learns that from the other copies, or else
// goes on from the usage that it last saw. It remembers usage and never a verdict, so upgrades and grants take effect.
//
//  1. While plenty is left, the node admits at once, and its replays keep the balance current.
//  2. Otherwise it acts as a decider does: it holds the cost, asks, and returns the cost unless the total fits.
//  3. If no copy answers in time, it admits its equal part of what was left at the last answer.

const (
	// fastCustomer is the checks a second with which other nodes are assumed to spend a balance unnoticed.
	fastCustomer = 1000
	// denyFor is how long an answer denies checks without a new question.
	denyFor = 100 * time.Millisecond
)

// balance is what a node knows of a record for admission. Its usage is net of grants and resets.
type balance struct {
	// others is the usage that is not this node's.
	others int64
	// shared is this node's usage as of the last answer.
	shared int64
	// timedOut is the cost of admitted checks that the store may have charged. It must not be billed from here.
	timedOut int64
	// askedAt and answeredAt are the times of the last question to other copies, and of the last answer.
	askedAt, answeredAt time.Time
}

func net(c quota.Counts) int64 { return c.Spent - c.Returned }

// Held identifies a charge in the node's memory.
type Held struct {
	pause    int64
	timedOut bool
}

// HeldRequest is a check that the store has failed.
type HeldRequest struct {
	Request
	// Need must be left: the cost, or 1 for a check without one.
	Need int64
	// TimedOut says that the store may have charged the cost.
	TimedOut bool
	// Overdraft allows one check beyond the node's part of a recent balance.
	Overdraft bool
	// Look charges nothing.
	Look bool
}

// HeldDecision answers a HeldRequest.
type HeldDecision struct {
	Admitted bool
	// Left is the balance after the check. Confirmed says that another copy has just told it.
	Left      int64
	Confirmed bool
	// Given is Record.Granted plus Record.Waived in that copy.
	Given  int64
	Charge Held
}

// Saw remembers the balance that the store has shown to a check.
func (hd *Holder) Saw(account *quota.Account, left int64) {
	hd.lastUsed.set(account.Key, account.Limit-left)
}

// Left returns the balance as far as the node knows it without asking.
func (hd *Holder) Left(account *quota.Account) int64 {
	h, held := hd.held.get(account.Key)
	if !held {
		h.account = *account
		h.others, _ = hd.lastUsed.get(account.Key)
	}
	return account.Limit - h.others - hd.usedHere(&h)
}

func (hd *Holder) usedHere(h *heldRecord) int64 {
	corrected, _ := hd.unapplied.units(h.account.Key)
	return net(h.own) + h.timedOut + corrected
}

// DecideHeld decides a check without the store. It reports false if the node has no room for the record.
func (hd *Holder) DecideHeld(ctx context.Context, r HeldRequest) (d HeldDecision, ok bool) {
	h, ok := hd.open(r.Account, func(*heldRecord) {})
	if !ok {
		return d, false
	}
	left := hd.Left(&r.Account)
	if r.Look || h.answeredAt.IsZero() || (left < r.Need && time.Since(h.answeredAt) > denyFor) {
		hd.ask(ctx, &h)
	}
	var used int64 // by this node, before the check
	var alone bool
	waits := !r.Look && hd.canWait(ctx)
	h, ok = hd.open(r.Account, func(h *heldRecord) {
		used = hd.usedHere(h)
		d.Left = r.Account.Limit - h.others - used
		alone = hd.fitsPart(h, &r, used)
		d.Admitted = d.Left >= r.Need && (alone || (waits && !r.TimedOut))
		switch {
		case !d.Admitted || r.Look:
		case r.TimedOut:
			h.timedOut += r.Cost
		default:
			h.add(quota.Record{Terms: r.Terms}, quota.Counts{Spent: r.Cost})
		}
	})
	d.Charge = Held{h.pause, r.TimedOut}
	switch {
	case !ok || r.Look || d.Left < r.Need:
	case !d.Admitted:
		hd.ask(ctx, &h) // for the retry
	case alone && h.hasPlenty(&r, used):
	case hd.ask(ctx, &h):
		d.Left = r.Account.Limit - h.others - used
		hd.keepIf(ctx, d.Left >= r.Need, &r, &d)
	default:
		hd.keepIf(ctx, alone, &r, &d)
	}
	d.Confirmed = time.Since(h.answeredAt) <= replayDelay
	d.Given = h.record.Granted + h.record.Waived
	if r.Look {
		d.Admitted = d.Admitted || (d.Confirmed && d.Left >= r.Need)
	} else if d.Admitted {
		d.Left -= r.Cost
		hd.ledger.NoteHeld()
	}
	return d, ok
}

func (hd *Holder) keepIf(ctx context.Context, fits bool, r *HeldRequest, d *HeldDecision) {
	if !fits {
		d.Admitted = false
		hd.UndoHeld(context.WithoutCancel(ctx), r.Account, d.Charge, r.Cost)
	}
}

// reportDenial has the ledger hear of a denial without the sync, which waits for the store.
func (hd *Holder) reportDenial(j job) {
	h, held := hd.held.get(j.Account.Key)
	if !held || h.answeredAt.IsZero() || !hd.ledger.HasLedger() {
		return
	}
	if denial := reportOf(&j, &quota.Copy{Record: h.record.Merge(j.Record)}); denial.Denied {
		hd.queues.reports.add(denial)
	}
}

// hasPlenty reports whether the node stays within 1 % of its last balance, and others cannot well have spent the rest since.
func (b *balance) hasPlenty(r *HeldRequest, used int64) bool {
	left := r.Account.Limit - b.others - b.shared
	unnoticed := fastCustomer * (time.Since(b.answeredAt).Seconds() + replayDelay.Seconds())
	return used-b.shared+r.Need <= left/100 && unnoticed*float64(r.Need) <= float64(left)
}

// fitsPart reports whether a check fits the node's equal part of its last balance.
func (hd *Holder) fitsPart(h *heldRecord, r *HeldRequest, used int64) bool {
	nodes := int64(len(hd.regions.All()) * max(1, len(hd.self.Nodes())))
	left := r.Account.Limit - h.others - h.shared
	overdraws := r.Overdraft && used <= h.shared && time.Since(h.answeredAt) <= 2*replayDelay
	return overdraws || used-h.shared+r.Need <= max(1, left/nodes)
}

// anyAnswers reports whether some other copy has answered its last call.
func (hd *Holder) anyAnswers() bool {
	answers := func(region string) bool { return region != hd.self.Region && !hd.regions.isSilent(region) }
	return hd.ledger.answers() || slices.ContainsFunc(hd.regions.All(), answers)
}

func (hd *Holder) canWait(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return hd.anyAnswers() && ctx.Err() == nil && (!ok || time.Until(deadline) > jobTick+hd.regions.syncTime())
}

// ask sends a record to the other copies with the next batch. If they answer in time, it renews the snapshot and reports true.
func (hd *Holder) ask(ctx context.Context, h *heldRecord) bool {
	if !hd.HasOtherCopies() || (!hd.anyAnswers() && time.Since(h.askedAt) < replayDelay) {
		return false
	}
	var q *question
	hd.questions.Update(func(open map[string]*question) {
		if open[h.account.Key] == nil {
			open[h.account.Key] = &question{account: h.account, done: make(chan struct{})}
		}
		q = open[h.account.Key]
	})
	if !hd.canWait(ctx) {
		return false
	}
	select {
	case <-ctx.Done():
		return false
	case <-q.done:
	}
	if q.answer.answeredAt.Before(q.answer.askedAt) || q.answer.name != h.name {
		return false
	}
	*h = q.answer
	return true
}

// question is a record that checks wait for.
type question struct {
	account quota.Account
	done    chan struct{}
	answer  heldRecord
}

// askAll makes one call to each region for a batch. The ledger is asked for the records that still lack an answer.
func (hd *Holder) askAll(open map[string]*question) {
	ctx := context.Background()
	batches := slices.Collect(slices.Chunk(slices.Collect(maps.Values(open)), firstBatch))
	background.Parallel(batches, func(_ int, questions []*question) {
		var snapshots []*heldRecord
		for _, q := range questions {
			defer close(q.done)
			var held bool
			q.answer, held = hd.open(q.account, func(h *heldRecord) {
				h.askedAt = time.Now()
				h.copiedAt = h.askedAt
			})
			if held {
				q.answer.record = q.answer.record.Merge(hd.recent.record(q.account.Key)) // which may be unreported
				snapshots = append(snapshots, &q.answer)
			}
		}
		hd.handToRegions(ctx, snapshots...)
		answered := func(h *heldRecord) bool { return !h.answeredAt.Before(h.askedAt) }
		hd.handToLedger(ctx, slices.DeleteFunc(snapshots, answered), cluster.PeerTimeout(nil))
	})
}
