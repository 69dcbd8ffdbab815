package follow

import (
	"sync"
	"time"

	weirv1 "github.com/weirhq/weir/gen/weir/v1"
	"github.com/weirhq/weir/internal/model/report"
	"github.com/weirhq/weir/internal/rpc/wire"
)

// adviceLife is how long a node relies on a coordinator's word that scans can wait.
const adviceLife = 30 * time.Second

// teller adds to a node's backlog what the ledger needs to judge it after a crash or a restore.
type teller struct {
	mu sync.Mutex
	// run is this process, as of the last look.
	run report.NodeBacklog
	// heard is when a coordinator last took a backlog of this run, and livesHeard says that it named lives.
	heard      time.Time
	livesHeard bool
	// scanCanWait was the reply.
	scanCanWait bool
	// ledgerTime is a coordinator's clock in the reply that arrived at repliedAt. At first, both are the node's clock.
	ledgerTime, repliedAt time.Time
}

// look reads the backlog. Its message is dated by the coordinators' clock, so that a delay cannot make it vouch for later usage.
func (t *teller) look(node string, backlog func() report.Backlog) *weirv1.UsageBacklog {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, known := time.Now(), t.run.Lives
	t.run.Node, t.run.Backlog = node, backlog()
	if report.LifeEnded(known, t.run.Lives) {
		t.run.LifeEnded = now
	}
	m := wire.ToBacklog(&t.run, now)
	m.SentUs = new(t.ledgerTime.Add(now.Sub(t.repliedAt)).UnixMicro())
	return m
}

func (t *teller) redisFailed() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.run.RedisFailed = time.Now()
}

func (t *teller) replied(told *weirv1.UsageBacklog, response *weirv1.ReportUsageResponse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if response.NowUs != nil {
		t.ledgerTime, t.repliedAt = time.UnixMicro(response.GetNowUs()), time.Now()
	}
	if told.GetRun() == t.run.Run {
		t.heard, t.livesHeard, t.scanCanWait = time.Now(), len(told.GetLives()) > 0, response.GetScanCanWait()
	}
}

func (t *teller) lastHeard() (at time.Time, withLives bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.heard, t.livesHeard
}

// TellBacklog has Recover send the node's backlog with its checkpoints. The limiter calls it when it is built.
func (c *LedgerClient) TellBacklog(backlog func() report.Backlog) { c.backlog = backlog }

// ScanCanWait reports whether a coordinator has lately said that no node of the region has left usage to a scan.
func (c *LedgerClient) ScanCanWait() bool {
	c.teller.mu.Lock()
	defer c.teller.mu.Unlock()
	return c.teller.scanCanWait && time.Since(c.teller.heard) <= adviceLife
}

// addBacklog adds the backlog to a claim. It adds it to a report while claims wait too long for a slow ledger, or to name the first lives.
// A process tells none before it has sent what earlier ones have left, or the ledger would take those for crashed.
func (c *LedgerClient) addBacklog(request *weirv1.ReportUsageRequest, node string) {
	if c.backlog == nil || request.GetBacklog() != nil || c.left.next() != nil {
		return
	}
	heard, withLives := c.teller.lastHeard()
	if request.GetClaim() != nil || time.Since(heard) > 2*checkpointEvery || (!withLives && len(c.backlog().Lives) > 0) {
		request.Backlog = c.teller.look(node, c.backlog)
	}
}
