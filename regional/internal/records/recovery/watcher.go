package recovery

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/throttle"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
	"github.com/weirhq/weir/regional/internal/observe"
	"github.com/weirhq/weir/regional/internal/records/copies"
	"github.com/weirhq/weir/regional/internal/records/held"
	"github.com/weirhq/weir/regional/internal/records/known"
	"github.com/weirhq/weir/regional/internal/records/queue"
	"github.com/weirhq/weir/regional/internal/records/spread"
)

const (
	pollEvery = time.Second
	// verifiedPerPoll is the pace of a scan.
	verifiedPerPoll = 2000
)

// Watcher notices when the store may have lost usage that the node remembers, and has it put back.
type Watcher struct {
	self     *cluster.Self
	work     *background.Group
	metrics  *observe.Metrics
	lives    func(context.Context) report.Lives
	recent   *known.Recent
	backlog  *known.Backlog
	table    *known.Held
	store    *copies.Store
	regions  *copies.Regions
	spreader *spread.Spreader
	holder   *held.Holder

	started  sync.Once
	nudges   chan struct{}
	warnings throttle.Log

	// Only run uses these.
	lastPoll report.Lives
	// relievedUntil is the time up to which no other node relies on this one's queues. It never goes back,
	// although the jobs for held usage are dated back.
	relievedUntil time.Time
	unverified    []*known.Seen
}

// Start also asks for a poll. It may be called again.
func (w *Watcher) Start() {
	w.started.Do(func() { w.work.Go(w.run) })
	w.Nudge()
}

// Nudge asks for a poll. Without that, there is one only while the node remembers usage.
func (w *Watcher) Nudge() {
	select {
	case w.nudges <- struct{}{}:
	default:
	}
}

func (w *Watcher) run() {
	ctx := w.work.Context()
	ticks := time.Tick(known.RecentFor)
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.nudges:
		case <-ticks:
			w.regions.All() // an idle node must also know the regions before it loses one
			if len(w.recent.Last()) == 0 {
				continue
			}
		}

		background.Run(func() { w.step(ctx) })
		if len(w.unverified) > 0 || !w.recent.UnconfirmedSince().IsZero() {
			w.Nudge()
		}
		if !w.work.Sleep(pollEvery) {
			return
		}
	}
}

func (w *Watcher) step(ctx context.Context) {
	began := time.Now()
	readUntil := queue.Earliest(began.Add(-spread.ReadWithin), w.spreader.OldestUnread())
	lives, lost := w.poll(ctx)
	if ctx.Err() != nil {
		return
	}

	if readUntil.After(w.relievedUntil) {
		w.relievedUntil = readUntil
	}
	if !lives.Equal(w.lastPoll) || (lost && len(w.unverified) == 0) {
		w.distrustStore(readUntil)
	}
	w.lastPoll = lives
	if lives.Silent == 0 {
		w.backlog.Polled(began, lives)
		w.recent.ForgetOld()
	} else {
		w.relievedUntil = began // the other nodes now hold what they remember
		w.store.NoteOutage()
	}

	// Half of the room for held records is left to checks.
	n := max(0, min(len(w.unverified), verifiedPerPoll, w.table.Max()/2-w.table.CountUnreported()))
	w.verify(ctx, w.unverified[:n])
	w.unverified = w.unverified[n:]
	if len(w.unverified) == 0 {
		w.unverified = nil
		w.recent.Confirm(readUntil)
	}
}

// poll also verifies the suspects. Where lives have no names, the last
// record stands for all, and lost says that some lacked usage.
func (w *Watcher) poll(ctx context.Context) (lives report.Lives, lost bool) {
	lives = report.Lives{Unnamed: 1}
	if w.lives != nil {
		lives = w.lives(ctx)
	}

	suspects := w.recent.TakeSuspects()
	if lives.Unnamed == 0 {
		w.verify(ctx, suspects)
		return lives, false
	}

	lost, failed := w.verify(ctx, append(suspects, w.recent.Last()...))
	if failed && w.lives == nil {
		lives = report.Lives{Silent: 1}
	}
	return lives, lost
}

// distrustStore has all that the node remembers verified.
func (w *Watcher) distrustStore(readUntil time.Time) {
	w.unverified = w.recent.All()

	// Other nodes have left their usage to this node's queues, and remember it only for so long.
	if w.lastPoll.Silent == 0 && time.Since(w.relievedUntil) > known.RecentFor && len(w.self.Neighbours()) > 0 {
		w.backlog.Drop(readUntil)
	}
}

// verify puts back what the store lacks of some records, and the unconfirmed ones that it cannot read.
func (w *Watcher) verify(ctx context.Context, remembered []*known.Seen) (lost, failed bool) {
	since := w.recent.UnconfirmedSince()
	putBack := func(s *known.Seen) bool {
		return w.holder.PutBack(&quota.Usage{Account: s.Account, Record: s.Record()}, since)
	}

	w.eachStored(ctx, w.recent.Snapshots(remembered), func(s *known.Seen, stored *report.Result[quota.Copy]) {
		switch unconfirmed := !since.IsZero() && !s.At.Before(since); {
		case stored.Err != nil:
			failed = true
			if unconfirmed {
				putBack(s)
			}
		case s.IsAheadOf(&stored.Value.Record, w.self.Region) && putBack(s):
			lost = true
			if s.Writer != "" && s.Writer == stored.Value.Version.Writer {
				w.backlog.WentBack(since)
			}
			w.metrics.PutBack.Inc()
			w.warnings.WarnTo(ctx, w.self.Logger, "Redis has lost quota usage; this node puts back what it remembers", "region", w.self.Region)
		case unconfirmed && stored.Value.Unreported && s.HasEndedWriter(&stored.Value):
			w.spreader.QueueSince(s.Account, spread.Changed, since) // a correction may have put it back, under a later date
		}
	})
	return lost, failed
}

// eachStored reads the store's copies of the records that have not expired.
func (w *Watcher) eachStored(ctx context.Context, remembered []known.Seen, visit func(*known.Seen, *report.Result[quota.Copy])) {
	accounts := make([]quota.Account, len(remembered))
	for i := range remembered {
		accounts[i] = remembered[i].Account
	}

	for i, stored := range w.store.Read(context.WithoutCancel(ctx), report.AtOnce, accounts) {
		if at, expires := accounts[i].Expires(); !expires || time.Now().Before(at) {
			visit(&remembered[i], &stored)
		}
	}
}

// Unreported returns the unconfirmed usage that the store does not show as reported. It is for a node that has stopped.
func (w *Watcher) Unreported(ctx context.Context) (usage []quota.Usage) {
	since := w.recent.UnconfirmedSince()
	confirmed := func(s known.Seen) bool { return since.IsZero() || s.At.Before(since) }

	w.eachStored(ctx, slices.DeleteFunc(w.recent.Snapshots(w.recent.All()), confirmed), func(s *known.Seen, stored *report.Result[quota.Copy]) {
		if stored.Err != nil || !s.IsReported(&stored.Value) || s.IsAheadOf(&stored.Value.Record, w.self.Region) {
			usage = append(usage, queue.UsageOf(s.Account, s.Record().Merge(stored.Value.Record)))
		}
	})
	return usage
}
