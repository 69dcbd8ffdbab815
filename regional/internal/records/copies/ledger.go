package copies

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/internal/base/throttle"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// Ledger calls the ledger at a pace that it can bear, and knows whether it answers.
type Ledger struct {
	report.Safeguards

	client   LedgerClient // nil unless the ledger Exists
	self     *cluster.Self
	work     *background.Group
	warnings throttle.Log

	pace  pace
	reads chan struct{}
	// down says that a report failed and none has succeeded since it began, and late that the last read took too long for a check.
	down, late atomic.Bool
	replies    atomic.Int64 // counts the reports that succeeded
	// slowAt is when the ledger last answered a report after more than slowReport.
	slowAt atomic.Pointer[time.Time]
	// givenUp says that a report has met closingTimeout, so that no further one delays the stop.
	givenUp atomic.Bool
}

func newLedger(c *Config) *Ledger {
	l := &Ledger{Safeguards: c.Ledger, client: c.Ledger, self: c.Self, work: c.Work, reads: make(chan struct{}, maxLedgerReads)}
	if !l.Exists() {
		l.Safeguards = report.NoSafeguards{}
	}
	l.pace.size = firstReportSize
	return l
}

// maxLedgerReads bounds the reads that checks wait for, so that a flood of new keys cannot swamp the coordinators.
const maxLedgerReads = 32

const (
	// ReportTimeout tells a failed ledger from a slow one, which all nodes have to share.
	ReportTimeout = 30 * time.Second
	// A ledger that takes longer than slowReport to answer counts as slow for slowFor.
	slowReport = 500 * time.Millisecond
	slowFor    = time.Minute
)

// closingTimeout ends a report when the node stops. The last report then has all recent usage,
// which is more than a slow ledger can take in time. Such a ledger therefore gets longer than one that seems to hang.
func (l *Ledger) closingTimeout() time.Duration {
	if at := l.slowAt.Load(); at != nil && time.Since(*at) < slowFor {
		return 5 * time.Second
	}
	return time.Second
}

// Report returns one compared record for each usage, or none and an error.
func (l *Ledger) Report(ctx context.Context, timing report.Timing, usage []quota.Usage, timeout time.Duration) ([]quota.Record, error) {
	calling, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(l.work.Context(), func() {
		if l.givenUp.Load() || background.Sleep(calling, l.closingTimeout()) {
			l.givenUp.Store(true)
			cancel()
		}
	})()

	began := time.Now()
	replies := l.replies.Load()
	records, others, err := l.client.ReportUsage(calling, timing, usage)
	l.pace.adapt(sentReport{began: began, records: len(usage), others: others, failed: err != nil})
	if err == nil && len(records) != len(usage) {
		err = fmt.Errorf("the ledger returned %d records for %d", len(records), len(usage))
	}
	if err != nil {
		// A ledger that has answered other reports meanwhile is only slow. Backing up the whole queue would add to the load.
		if l.replies.Load() == replies {
			l.down.Store(true)
		}
		l.warnings.WarnTo(ctx, l.self.Logger, "cannot report quota usage; it is kept and reported later", "region", l.self.Region, "error", err)
		return nil, err
	}

	if time.Since(began) > slowReport {
		l.slowAt.Store(new(time.Now()))
	}
	l.replies.Add(1)
	l.down.Store(false)
	for i := range records {
		records[i].Compared = true
	}
	return records, nil
}

// LedgerReply waits for the ledger's copy of a record.
type LedgerReply func() (record quota.Record, answered bool)

// Ask starts a read for a check. The reply waits within the policy's borrowWait, counted from now.
// After one read has taken longer, no check waits until a read is in time again.
func (l *Ledger) Ask(ctx context.Context, account quota.Account) LedgerReply {
	return l.Offer(ctx, quota.Usage{Account: account})
}

// Offer is Ask that also gives the ledger a record. It does not replace the record's report.
func (l *Ledger) Offer(ctx context.Context, u quota.Usage) LedgerReply {
	wait := max(cluster.BorrowWait(l.self.Policy(u.Account.Policy)), quota.DefaultBorrowWait) - 2*cluster.MaxAnswerMargin
	due := time.Now().Add(wait)
	replies := make(chan quota.Record, 1)
	l.work.Go(func() {
		defer close(replies)
		if record, answered := l.exchange(context.WithoutCancel(ctx), u); answered {
			l.late.Store(time.Now().After(due))
			replies <- record
		}
	})

	return func() (quota.Record, bool) {
		if len(replies) == 0 && l.late.Load() {
			return quota.Record{}, false
		}
		if len(replies) == 0 {
			timeout := time.NewTimer(time.Until(due))
			defer timeout.Stop()
			select {
			case record, answered := <-replies:
				return record, answered
			case <-timeout.C:
				l.late.Store(true)
				return quota.Record{}, false
			}
		}
		return <-replies, true
	}
}

// Read returns the ledger's copy, if it answers in time. It does not try while reports fail.
func (l *Ledger) Read(ctx context.Context, account quota.Account) (record quota.Record, answered bool) {
	return l.exchange(ctx, quota.Usage{Account: account})
}

func (l *Ledger) exchange(ctx context.Context, u quota.Usage) (record quota.Record, answered bool) {
	if !l.Answers() {
		return record, false
	}
	ctx, cancel := context.WithTimeout(ctx, max(cluster.PeerTimeout(nil), cluster.PeerTimeout(l.self.Policy(u.Account.Policy))))
	defer cancel()
	select {
	case l.reads <- struct{}{}:
	case <-ctx.Done():
		return record, false
	}
	defer func() { <-l.reads }()

	records, _, err := l.client.ReportUsage(report.ForCheck(ctx), report.AtOnce, []quota.Usage{u})
	if err != nil || len(records) != 1 {
		return record, false
	}
	return records[0], true
}

// Exists is false for a node that runs from a file.
func (l *Ledger) Exists() bool { return l.client != nil }

// Down reports whether reports fail.
func (l *Ledger) Down() bool { return l.down.Load() }

// Answers reports whether there is a ledger that is not Down.
func (l *Ledger) Answers() bool { return l.Exists() && !l.Down() }

// ReportSize returns the number of records that the next report should have.
func (l *Ledger) ReportSize() int { return l.pace.next() }
