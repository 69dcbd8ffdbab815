package follow

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/quota"
)

const (
	// leftBatch is the number of records in a report, and in an entry of the file.
	leftBatch = 500
	// leaveTimeout bounds the last calls of a node that stops.
	leaveTimeout = 3 * time.Second
)

// leftUsage is what a node could not report before it stopped. Its file is a journal of ReportUsageRequest messages.
type leftUsage struct {
	// file is empty without a snapshot.
	file string
	// temporary says that the file may not outlast the process.
	temporary bool

	mu     sync.Mutex
	usages []*weirv1.QuotaUsage
	// backlogs are those that no coordinator took, with their checkpoints. They are true once the usage is reported.
	backlogs []*weirv1.ReportUsageRequest
}

// KeepUsageBeside has unreported usage kept beside a snapshot, and loads what an earlier process left there.
func (c *LedgerClient) KeepUsageBeside(snapshot string, temporary bool) {
	if snapshot == "" {
		return
	}
	l := &c.left
	l.file, l.temporary = snapshot+".usage", temporary
	info, err := os.Stat(l.file)
	if errors.Is(err, os.ErrNotExist) {
		return
	}
	var read int64
	if err == nil {
		err = readJournal(l.file, func(entry []byte, end int64) error {
			var batch weirv1.ReportUsageRequest
			err := proto.Unmarshal(entry, &batch)
			l.usages, read = append(l.usages, batch.GetUsages()...), end
			if batch.GetBacklog() != nil {
				l.backlogs = append(l.backlogs, &batch)
			}
			return err
		})
	}
	if err == nil && read < info.Size() {
		err = errors.New("the file is damaged")
	}
	if err != nil {
		slog.Error("cannot read all of the usage that this node left when it stopped; bills may lack it", "file", l.file, "error", err)
	}
}

// next returns the next request to send, or nil.
func (l *leftUsage) next() *weirv1.ReportUsageRequest {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case len(l.usages) > 0:
		return &weirv1.ReportUsageRequest{OnlyNews: true, Usages: l.usages[:min(leftBatch, len(l.usages))]}
	case len(l.backlogs) > 0:
		return proto.CloneOf(l.backlogs[0])
	}
	return nil
}

// sent forgets the result of next, and deletes the file after the last.
func (l *leftUsage) sent(request *weirv1.ReportUsageRequest) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(request.GetUsages()); n > 0 {
		l.usages = l.usages[n:]
	} else {
		l.backlogs = l.backlogs[1:]
	}
	if len(l.usages) == 0 && len(l.backlogs) == 0 && l.file != "" {
		if err := removeFile(l.file); err != nil {
			slog.Warn("cannot delete usage that has been reported; it is reported again at the next start", "file", l.file, "error", err)
		}
	}
}

func (l *leftUsage) save() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file == "" {
		return errors.New("the node has no --snapshot")
	}
	var requests []*weirv1.ReportUsageRequest
	for batch := range slices.Chunk(l.usages, leftBatch) {
		requests = append(requests, &weirv1.ReportUsageRequest{Usages: batch})
	}
	return replaceFile(l.file, (*os.File).Sync, func(w io.Writer) error {
		for _, request := range slices.Concat(requests, l.backlogs) { // in this order, a damaged file claims no clean stop
			entry, err := proto.Marshal(request)
			if err != nil {
				return err
			}
			if _, err := w.Write(appendEntry(nil, entry)); err != nil {
				return err
			}
		}
		return nil
	})
}

// sendLeft reports whether nothing is left afterwards. Calls must not overlap.
func (c *LedgerClient) sendLeft(ctx context.Context) bool {
	for request := c.left.next(); request != nil; request = c.left.next() {
		if _, err := c.send(ctx, request, true); err != nil {
			return false
		}
		c.left.sent(request)
	}
	return true
}

// Leave reports the last usage of a node, or else saves it for the next start. It returns false if neither worked.
// Call it after Recover has returned.
func (c *LedgerClient) Leave(ctx context.Context, usage []quota.Usage) bool {
	c.left.mu.Lock()
	c.left.usages = append(c.left.usages, toUsages(usage)...)
	c.left.mu.Unlock()
	c.leaveBacklog(func() report.Backlog {
		backlog := c.backlog()
		backlog.Stopped = backlog.Queued.IsZero() && backlog.Dropped == report.Span{} // otherwise it leaves records to a scan
		return backlog
	})
	sending, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	if c.sendLeft(sending) {
		return true
	}
	switch err := c.left.save(); {
	case len(c.left.next().GetUsages()) == 0: // only a backlog is left, without which the stop counts as a crash
	case err != nil:
		slog.Error("cannot report or save recent quota usage; it is lost if Redis loses it", "error", err)
		return false
	case c.left.temporary:
		slog.Error("cannot report recent quota usage, and the snapshot is on a temporary volume; it is lost if Redis loses it", "file", c.left.file)
		return false
	default:
		slog.Warn("cannot report recent quota usage; it is saved, and reported at the next start", "file", c.left.file)
	}
	return true
}

// leaveBacklog queues a backlog behind the usage that is left.
func (c *LedgerClient) leaveBacklog(backlog func() report.Backlog) {
	held := c.checkpoints.Load()
	if held == nil || c.backlog == nil {
		return
	}
	request := &weirv1.ReportUsageRequest{Backlog: c.teller.look(held.Node, backlog)}
	held.addTo(request)
	c.left.mu.Lock()
	defer c.left.mu.Unlock()
	outdated := func(r *weirv1.ReportUsageRequest) bool {
		return r.GetBacklog().GetRun() == request.GetBacklog().GetRun()
	}
	c.left.backlogs = append(slices.DeleteFunc(c.left.backlogs, outdated), request)
}

// saveIfUnheard lets the next process tell the ledger of this one, should it crash before it reaches a coordinator.
func (c *LedgerClient) saveIfUnheard() {
	if heard, _ := c.teller.lastHeard(); !heard.IsZero() || c.left.file == "" {
		return
	}
	c.leaveBacklog(c.backlog)
	if err := c.left.save(); err != nil {
		slog.Warn("cannot note that this node runs without a coordinator; if it crashes, exports may not warn", "file", c.left.file, "error", err)
	}
}
