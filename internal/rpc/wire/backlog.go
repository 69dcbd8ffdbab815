package wire

import (
	"context"
	"time"

	"connectrpc.com/connect"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/report"
)

// StaleFileHeader names a run that cannot change its file. A coordinator without a database
// refuses a call before it reads the message, which says the same.
const StaleFileHeader = "Weir-Stale-File"

// WithStaleFile returns a context whose calls send StaleFileHeader.
func WithStaleFile(ctx context.Context, run string) context.Context {
	ctx, call := connect.NewClientContext(ctx)
	call.RequestHeader().Set(StaleFileHeader, run)
	return ctx
}

// ToBacklog converts a backlog to its message.
func ToBacklog(b *report.NodeBacklog, now time.Time) *weirv1.UsageBacklog {
	age := func(t time.Time) *int64 {
		if t.IsZero() {
			return nil
		}
		return new((now.Sub(t) + time.Millisecond - 1).Milliseconds()) // rounded up, so that it vouches for no more
	}
	var losses []*weirv1.UsageLoss
	for _, l := range b.Losses {
		losses = append(losses, &weirv1.UsageLoss{Cause: string(l.Cause), FromUs: l.From.UnixMicro(), UntilUs: l.Until.UnixMicro()})
	}
	return &weirv1.UsageBacklog{
		Node: b.Node, Run: b.Run, Stopped: b.Stopped, Saved: b.Ending == report.Saved, Losses: losses, TookOver: b.TookOver,
		StartedMs: age(b.Started), Lives: b.Lives, LifeEndedMs: age(b.LifeEnded), RedisFailedMs: age(b.RedisFailed),
		QueuedMs: age(b.Queued), DroppedFromMs: age(b.Dropped.From), DroppedUntilMs: age(b.Dropped.Until), ScannedMs: age(b.Scanned),
		StaleFile: b.Ending == report.StaleFile,
	}
}

// FromBacklog is the inverse of ToBacklog. The message must not be nil.
func FromBacklog(m *weirv1.UsageBacklog, region string, received time.Time) report.NodeBacklog {
	now := received
	if sent := time.UnixMicro(m.GetSentUs()); m.SentUs != nil && sent.Before(received) {
		now = sent
	}
	at := func(age *int64) (t time.Time) {
		if age != nil {
			t = now.Add(-time.Duration(*age) * time.Millisecond)
		}
		return t
	}
	b := report.NodeBacklog{
		Region: region, Node: m.GetNode(), Run: m.GetRun(), Heard: now, TookOver: m.GetTookOver(),
		Started: at(m.StartedMs), LifeEnded: at(m.LifeEndedMs), RedisFailed: at(m.RedisFailedMs),
		Backlog: report.Backlog{
			Queued: at(m.QueuedMs), Dropped: report.Span{From: at(m.DroppedFromMs), Until: at(m.DroppedUntilMs)}, Scanned: at(m.ScannedMs),
			Lives: m.GetLives(), Stopped: m.GetStopped(),
		},
	}
	if m.GetSaved() {
		b.Ending = report.Saved
	} else if m.GetStaleFile() {
		b.Ending = report.StaleFile
	}
	for _, l := range m.GetLosses() {
		span := report.Span{From: time.UnixMicro(l.GetFromUs()), Until: time.UnixMicro(l.GetUntilUs())}
		b.Losses = append(b.Losses, report.Loss{Region: region, Cause: report.Cause(l.GetCause()), Span: span})
	}
	return b
}
