package records

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/weirhq/weir/internal/base/background"
	"github.com/weirhq/weir/quota"
	"github.com/weirhq/weir/regional/internal/cluster"
)

// ledgerLink calls the ledger at a pace that it can bear, and knows whether it answers.
type ledgerLink struct {
	node
	Ledger

	pace  pace
	reads chan struct{}
	// down says that a report failed and none has succeeded since it began, and late that the last read took too long for a check.
	down, late atomic.Bool
	replies    atomic.Int64 // counts the reports that succeeded
}

// maxLedgerReads bounds the reads that checks wait for, so that a flood of new keys cannot swamp the coordinators.
const maxLedgerReads = 32

const (
	// reportTimeout tells a failed ledger from a slow one, which all nodes have to share.
	reportTimeout = 30 * time.Second
	// closingTimeout ends a report when the node stops.
	closingTimeout = 5 * time.Second
	// A report should take about reportTime. Its size adapts, so that a slow ledger answers before the timeout.
	reportTime                                    = time.Second
	minReportSize, firstReportSize, maxReportSize = 8, 125, 500
)

// pace is the number of records in a report.
type pace struct{ size atomic.Int64 }

func (p *pace) batch() int { return int(p.size.Load()) }

// adapt takes note of how long a report of n records took.
func (p *pace) adapt(n int, took time.Duration) {
	switch size := p.size.Load(); {
	case took > reportTime:
		p.size.Store(max(minReportSize, min(size, int64(n)*int64(reportTime)/int64(took))))
	case took < reportTime/2 && int64(n) >= size:
		p.size.Store(min(maxReportSize, size+size/2))
	}
}

// report returns one record for each usage, or none and an error.
func (l *ledgerLink) report(ctx context.Context, usage []quota.Usage, timeout time.Duration) ([]quota.Record, error) {
	calling, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(l.work.Context(), func() {
		if background.Sleep(calling, closingTimeout) {
			cancel()
		}
	})()
	began, replies := time.Now(), l.replies.Load()
	records, err := l.ReportUsage(calling, usage)
	l.pace.adapt(len(usage), time.Since(began))
	if err == nil && len(records) != len(usage) {
		err = fmt.Errorf("the ledger returned %d records for %d", len(records), len(usage))
	}
	if err != nil {
		// A ledger that has answered other reports meanwhile is only slow. Backing up the whole queue would add to the load.
		if l.replies.Load() == replies {
			l.down.Store(true)
		}
		l.warnings.Warn(ctx, "cannot report quota usage; it is kept and reported later", "region", l.self.Region, "error", err)
		return nil, err
	}
	l.replies.Add(1)
	l.down.Store(false)
	return records, nil
}

// ledgerReply waits for the ledger's copy of a record.
type ledgerReply func() (record quota.Record, answered bool)

// ask starts a read for a check. The reply waits within the policy's borrowWait, counted from now.
// After one read has taken longer, no check waits until a read is in time again.
func (l *ledgerLink) ask(ctx context.Context, account quota.Account) ledgerReply {
	wait := max(cluster.BorrowWait(l.self.Policy(account.Policy)), quota.DefaultBorrowWait) - 2*cluster.MaxAnswerMargin
	due, replies := time.Now().Add(wait), make(chan quota.Record, 1)
	l.work.Go(func() {
		defer close(replies)
		if record, answered := l.read(context.WithoutCancel(ctx), account); answered {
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

// read returns the ledger's copy, if it answers in time. It does not try while reports fail.
func (l *ledgerLink) read(ctx context.Context, account quota.Account) (record quota.Record, answered bool) {
	if !l.answers() {
		return record, false
	}
	ctx, cancel := context.WithTimeout(ctx, max(cluster.PeerTimeout(nil), cluster.PeerTimeout(l.self.Policy(account.Policy))))
	defer cancel()
	select {
	case l.reads <- struct{}{}:
	case <-ctx.Done():
		return record, false
	}
	defer func() { <-l.reads }()
	records, err := l.ReportUsage(ctx, []quota.Usage{{Account: account}})
	if err != nil || len(records) != 1 {
		return record, false
	}
	return records[0], true
}

func (l *ledgerLink) answers() bool { return l.HasLedger() && !l.down.Load() }
