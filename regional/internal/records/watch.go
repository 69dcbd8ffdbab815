package records

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
)

const (
	pollEvery = time.Second
	// verifiedPerPoll is the pace of a scan.
	verifiedPerPoll = 2000
	// readWithin is the time in which some node of the region reads a changed record.
	readWithin = syncDelay + reportEvery
)

// watcher notices when the store may have lost usage that the node remembers, and has it put back.
type watcher struct {
	base

	holder *Holder
	// lives is nil for a store that tells none.
	lives   func(context.Context) report.Lives
	started sync.Once
	nudges  chan struct{}

	// Only run uses these.
	lastPoll   report.Lives
	unverified []*seen
}

// start also asks for a poll.
func (w *watcher) start() {
	w.started.Do(func() { w.work.Go(w.run) })
	w.nudge()
}

// nudge asks for a poll. Without that, there is one only while the node remembers usage.
func (w *watcher) nudge() {
	select {
	case w.nudges <- struct{}{}:
	default:
	}
}

func (w *watcher) run() {
	ctx, ticks := w.work.Context(), time.Tick(scanPause)
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.nudges:
		case <-ticks:
			w.holder.unapplied.forgetOld()
			w.regions.All() // an idle node must also know the regions before it loses one
			if len(w.recent.last()) == 0 {
				continue
			}
		}
		background.Run(func() { w.step(ctx) })
		if len(w.unverified) > 0 || !w.recent.unconfirmedSince().IsZero() {
			w.nudge()
		}
		if !w.work.Sleep(pollEvery) {
			return
		}
	}
}

func (w *watcher) step(ctx context.Context) {
	began := time.Now()
	readUntil := earliest(began.Add(-readWithin), w.queues.oldestUnread())
	lives, lost := w.poll(ctx)
	if ctx.Err() != nil {
		return
	}
	if !lives.Equal(w.lastPoll) || (lost && len(w.unverified) == 0) {
		w.distrustStore(readUntil)
	}
	w.lastPoll = lives
	if lives.Silent == 0 {
		w.backlog.polled(began, lives)
		w.recent.forgetOld()
	}
	// Half of the room for held records is left to checks.
	n := max(0, min(len(w.unverified), verifiedPerPoll, w.bounds.held/2-w.holder.held.count()))
	w.verify(ctx, w.unverified[:n])
	w.unverified = w.unverified[n:]
	if len(w.unverified) == 0 {
		w.unverified = nil
		w.recent.confirm(readUntil)
	}
}

// poll also verifies the suspects. Where lives have no names, the last record stands for all, and lost says that some lacked usage.
func (w *watcher) poll(ctx context.Context) (lives report.Lives, lost bool) {
	lives = report.Lives{Unnamed: 1}
	if w.lives != nil {
		lives = w.lives(ctx)
	}
	suspects := w.recent.takeSuspects()
	if lives.Unnamed == 0 {
		w.verify(ctx, suspects)
		return lives, false
	}
	lost, failed := w.verify(ctx, append(suspects, w.recent.last()...))
	if failed && w.lives == nil {
		lives = report.Lives{Silent: 1}
	}
	return lives, lost
}

// distrustStore has all that the node remembers verified.
func (w *watcher) distrustStore(readUntil time.Time) {
	w.unverified = w.recent.all()
	// Other nodes have left their usage to this node's queues, and remember it only for so long.
	if w.lastPoll.Silent == 0 && time.Since(readUntil) > scanPause && len(w.self.Neighbours()) > 0 {
		w.backlog.drop(readUntil)
	}
}

// verify puts back what the store lacks of some records, and the unconfirmed ones that it cannot read.
func (w *watcher) verify(ctx context.Context, records []*seen) (lost, failed bool) {
	since := w.recent.unconfirmedSince()
	w.eachStored(ctx, w.recent.snapshots(records), func(s *seen, stored *report.Result[quota.Copy]) {
		switch {
		case stored.Err != nil:
			failed = true
			if !since.IsZero() && !s.at.Before(since) {
				w.holder.putBack(&quota.Usage{Account: s.account, Record: s.record()}, since)
			}
		case s.isAheadOf(&stored.Value.Record, w.self.Region) && w.holder.putBack(&quota.Usage{Account: s.account, Record: s.record()}, since):
			lost = true
			if s.writer != "" && s.writer == stored.Value.Version.Writer {
				w.backlog.wentBack(since)
			}
			w.metrics.PutBack.Inc()
			w.warnings.Warn(ctx, "Redis has lost quota usage; this node puts back what it remembers", "region", w.self.Region)
		}
	})
	return lost, failed
}

// eachStored reads the store's copies of the records that have not expired.
func (w *watcher) eachStored(ctx context.Context, records []seen, visit func(*seen, *report.Result[quota.Copy])) {
	accounts := make([]quota.Account, len(records))
	for i := range records {
		accounts[i] = records[i].account
	}
	for i, stored := range w.store.marks.Read(context.WithoutCancel(ctx), accounts) {
		if at, expires := accounts[i].Expires(); !expires || time.Now().Before(at) {
			visit(&records[i], &stored)
		}
	}
}

// unreported returns the unconfirmed usage that the store does not show as reported. It is for a node that has stopped.
func (w *watcher) unreported(ctx context.Context) (usage []quota.Usage) {
	since := w.recent.unconfirmedSince()
	records := slices.DeleteFunc(w.recent.snapshots(w.recent.all()), func(s seen) bool { return since.IsZero() || s.at.Before(since) })
	w.eachStored(ctx, records, func(s *seen, stored *report.Result[quota.Copy]) {
		if stored.Err != nil || stored.Value.Unreported || s.isAheadOf(&stored.Value.Record, w.self.Region) {
			usage = append(usage, usageOf(s.account, s.record().Merge(stored.Value.Record)))
		}
	})
	return usage
}
